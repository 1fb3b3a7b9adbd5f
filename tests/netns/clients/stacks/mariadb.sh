# shellcheck shell=bash
# The machine and the client for docs/mariadb.md; see common.sh.

boot() {
    private /etc/mysql --copy
    private /var/lib/mysql
    private /var/log
    install -d -o mysql -g mysql /run/mysqld /var/log/mysql
}

install_packages() {
    # The lab keeps its disks in memory.
    printf '[mysqld]\ninnodb_log_file_size=8M\ninnodb_buffer_pool_size=16M\n' > /etc/mysql/mariadb.conf.d/99-lab.cnf
    mariadb-install-db --user=mysql --skip-test-db
}

show_logs() { tail -n 30 /var/log/mysql/*; }

kill_server() { kill -KILL "$(cat /run/mysqld/mysqld.pid)"; }

sql() { # TIMEOUT STATEMENT
    timeout "$1" mariadb -h 10.77.0.100 -u app -psecret -NB -e "$2" app
}

is_replicating() {
    [ "$(sql 2 "show status where variable_name in ('Rpl_semi_sync_master_clients', 'Rpl_semi_sync_master_status')" |
        cut -f2 | xargs)" = '1 ON' ]
}
create_table() { sql 20 'create table writes (n int primary key)'; }
write_row() { sql 1 "insert into writes values ($1)"; }
read_rows() { sql 20 'select n from writes'; }
