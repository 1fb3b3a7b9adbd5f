# shellcheck shell=bash
# The machine and the client for docs/galera.md; see common.sh.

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

sql() { # TIMEOUT STATEMENT
    timeout "$1" mariadb -h 10.77.0.100 -u app -psecret -NB -e "$2" app
}

is_replicating() { [ "$(sql 2 "show status like 'wsrep_cluster_size'" | cut -f2)" = 3 ]; }
create_table() { sql 20 'create table writes (n int primary key)'; }
write_row() { sql 1 "insert into writes values ($1)"; }
read_rows() { sql 20 'select n from writes'; }
