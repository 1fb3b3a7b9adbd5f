# shellcheck shell=bash
# The machine and the client for docs/paf.md; see common.sh.

boot() {
    # PAF finds its Perl modules relative to its own path, which the lab has changed.
    ln -sfn /usr/lib/ocf/lib "$LAB/machine/lib"
    private /etc/postgresql
    private /var/lib/postgresql
    private /var/log
    install -d -o postgres -g postgres -m 2775 /run/postgresql /var/log/postgresql
}

install_packages() { pg_createcluster 15 main; }

show_logs() { tail -n 30 /var/log/postgresql/*; }

sql() { # TIMEOUT STATEMENT
    PGPASSWORD=secret timeout "$1" /usr/lib/postgresql/15/bin/psql -h 10.77.0.100 -U app -qAt -c "$2" app
}

is_replicating() { [ "$(sql 2 'select count(*) from pg_stat_replication')" = 2 ]; }
create_table() { sql 20 'create table writes (n int primary key)'; }
write_row() { sql 1 "insert into writes values ($1)"; }
read_rows() { sql 20 'select n from writes'; }
