"""databases DEBS [CASE[=ARGUMENT]...]: replicated PostgreSQL under a writing client, with default settings. Needs root.

`faults=ROUNDS:SEED` injects random faults. `times` prints the client's waits, also for Debian's Patroni.
"""

import random
import statistics
import sys
import time
from pathlib import Path

from ..support.namespaces import need, within
from .hosts import HERE, SHARED, Host, enter
from .postgresql_hosts import (
    ADDRESS,
    HOME,
    INSTALL,
    Client,
    Database,
    Patroni,
    boot,
    phase,
    sql,
)

databases = []


def build(*arguments, kind=Database, **options):
    databases.append(kind(*arguments, **options))
    return databases[-1]


def cut_power(host):
    """The BMC then reports the host as off. After `Host.crash` it does not, as for a kernel that hangs."""
    (host.home / "bmc-off").touch()
    host.crash()


def block(host, others, action="add"):
    """Cuts a host off from the others. The client still reaches it."""
    if host.is_on:
        host.run("; ".join(f"ip route {action} blackhole {it.address}" for it in others if it is not host), check=False)


def diverge(database):
    """Gives the primary a commit that no standby has, and cuts its power."""
    primary = database.primary
    primary.run("pkill -STOP -f 'walsender systole_replicatio[n]'")
    sql(primary, "set synchronous_commit = local; create table if not exists unacknowledged (n int); insert into unacknowledged values (1)")
    primary.crash()
    need("a new primary", lambda: database.primary)
    return primary


def power_cut(database, host, rng):
    rng.choice([cut_power, Host.crash])(host)
    time.sleep(rng.uniform(0, 6))


def partition(database, host, rng):
    block(host, database.hosts)
    within(rng.uniform(2, 14), lambda: not host.is_on)
    block(host, database.hosts, "del")


def crash(database, host, rng):
    host.run(rng.choice(["pkill -KILL -x postgres", "pkill -KILL -o -x postgres", "pkill -KILL -f 'postgres: checkpointe[r]'"]), check=False)
    time.sleep(rng.uniform(0, 3))


def full_disk(database, host, rng):
    filler = host.home / "filler"
    with open(filler, "wb", buffering=0) as file:
        try:
            while file.write(bytes(1 << 20)):
                pass
        except OSError:
            pass
    if primary := database.primary:
        primary.run("cd /; timeout 10 runuser -u postgres -- psql -qc 'create table big as select generate_series(1, 500000)' -c 'drop table big'", check=False)
    time.sleep(rng.uniform(3, 10))
    filler.unlink()


def cut_in_rewind(database, _, rng):
    need("a primary with a standby", lambda: database.is_whole(), 240)
    host = diverge(database)
    need("the boot", lambda: boot(host))
    need("the rewind", lambda: phase(host) == "Rewinding", pause=0.002)
    time.sleep(rng.uniform(0, 0.1))
    rng.choice([host, host, database.primary]).crash()


def faults(argument):
    rounds, seed = (int(it) for it in (argument or "10:1").split(":"))
    database, rng = build().add(), random.Random(seed)
    client, count = Client(database), 0
    while count < rounds:
        began, names = time.monotonic(), []
        for _ in range(rng.choice([1, 1, 2])):
            fault = rng.choice([power_cut, power_cut, partition, partition, crash, crash, full_disk, cut_in_rewind])
            is_primary = rng.random() < 0.7 and within(15, lambda: database.primary)
            host = is_primary or rng.choice([it for it in database.standbys if it.is_on] or [database.cluster.any])
            names.append(f"{fault.__name__} {host.name}{' (primary)' if is_primary else ''}")
            print(f"{time.strftime('%T')} {names[-1]}")
            fault(database, host, rng)
            count += 1
            for it in database.hosts:
                if rng.random() < 0.7:
                    boot(it)
        need("all replicas", database.is_whole, 120, 1)
        client.check()
        print(f"  {count}: longest wait {client.longest_wait(began):.1f} s, whole after {time.monotonic() - began:.0f} s")
    print(f"{count} faults, {len(client.acknowledged)} acknowledged rows, none lost")
    client.stop()


def measure(name, database, rounds):
    client = Client(database)
    events = {
        "power cut": lambda: cut_power(database.primary),
        "host crash": lambda: database.primary.crash(),
        "switchover": lambda: database.switch_over(database.standbys[0]),
    }
    for label, act in events.items():
        waits = []
        for _ in range(rounds):
            time.sleep(3)
            old, began = database.primary, time.monotonic()
            act()
            client.await_write()
            time.sleep(1)
            waits.append(client.longest_wait(began))
            if isinstance(database, Patroni) and not within(20, database.is_whole):
                print(f"{name}, {label}: the former primary needs a manual copy")
                database.copy(old)
            need("all replicas", database.is_whole, 240, 1)
        print(f"{name}, {label}: median {statistics.median(waits):.1f} s of {[round(it, 1) for it in waits]}")
    print(f"{name}: {len(client.lost_rows())} acknowledged rows lost")
    if not isinstance(database, Patroni):
        client.check()
    client.stop()
    for host in database.hosts:
        host.crash()


def times(argument):
    rounds = int(argument or 3)
    measure("Systole", build().add(), rounds)
    measure("Systole without a fence device", build(has_device=False).add(), rounds)
    measure("Patroni", build(kind=Patroni), rounds)


def repairs(_):
    database = build().add()
    client = Client(database)
    old = diverge(database)
    need("the rewind", database.is_whole)
    assert "Heap" in old.output(f"cd /{HOME}/discarded/*; /usr/lib/postgresql/15/bin/pg_waldump $(ls | head -n 1)")
    assert sql(old, "select to_regclass('unacknowledged')") == ""

    # A slot does not hold more of the log than its bound, and the standby gets a new copy.
    primary, standby = database.primary, database.standbys[0]
    primary.run(f"crm -w node standby {standby.name}")
    sql(primary, "create table filler (n int);" + "insert into filler values (1); select pg_switch_wal(); checkpoint;" * 12)
    need("the end of the slot", lambda: sql(primary, "select count(*) from pg_replication_slots") == "1")
    primary.run(f"crm node online {standby.name}")
    need("the new copy", database.is_whole)
    # The guard can kill only what is in the resource's cgroup.
    for host in database.hosts:
        assert "db-server" in (group := host.output(f"cat /proc/$(head -n 1 /{HOME}/data/postmaster.pid)/cgroup")), group

    # A standby that is promoted by hand, or has lost its control file, is copied.
    client.check()
    sql(standby, "select pg_promote(); set synchronous_commit = local; create table forked (n int)")
    need("the end of the fork", lambda: database.is_whole() and sql(standby, "select to_regclass('forked')") == "")
    assert standby.succeeds(f"ls /{HOME}/discarded/*/data/PG_VERSION")
    client.overlaps.clear()  # This test has made the second primary.
    primary.run(f"crm -w node standby {standby.name}")
    standby.run(f"rm /{HOME}/data/global/pg_control; crm node online {standby.name}")
    need("the new copy", database.is_whole)

    # A standby that cannot stream is a problem with a cause.
    standby.run("nft -f - <<<'table inet t { chain out { type filter hook output priority 0; tcp dport 5432 reject with tcp reset; }; }'")
    need("the problem", lambda: f"cannot reach the primary {primary.name}" in primary.output("crm service problems"))
    standby.run("nft delete table inet t")
    need("the standby", database.is_whole)

    for value in 150, 50:
        primary.run(f"crm -w resource param db-server set settings max_connections={value}")
        need("the pending restart", lambda: "restart pending" in database.replicas())
        for _ in range(1 + (value < 100)):
            primary.run("crm resource restart db")
        need("all replicas", database.is_whole)
        assert [sql(it, "show max_connections") for it in database.hosts] == [str(value)] * 3 and "pending" not in database.replicas()
    assert not primary.succeeds("crm resource param db-server set settings work_mem=lots")
    primary.run("systemctl start systole-web")
    need("the metrics", lambda: primary.output("curl -s localhost:9664/metrics").count("systole_replica_lag_bytes{") == 2)
    client.check()

    # The data outlives the resource and the cluster's record.
    primary.run(f"crm service remove db && crm service add db --postgresql --ip {ADDRESS}/24")
    client.check()
    client.stop()


def mishaps(_):
    database = build().add()
    client, primary, (paused, other) = Client(database), database.primary, database.standbys

    # A standby whose replay is paused is the second choice, and follows the new primary.
    sql(paused, "select pg_wal_replay_pause()")
    need("the report", lambda: "replay is paused" in database.replicas())
    cut_power(primary)
    need("all replicas", database.is_whole)
    assert database.primary is other
    primary = other

    for host in database.standbys:
        host.run("pkill -STOP -f 'postgres: .*walreceive[r]'")
    need("the end of the replication", lambda: not database.is_whole())
    need("all replicas", database.is_whole)

    sql(primary, "alter role systole_replication nologin password 'other'; select pg_terminate_backend(pid) from pg_stat_replication")
    need("all replicas", database.is_whole, 30)

    def have_replayed(table):
        sql(database.primary, f"create table {table} (n int)")
        return lambda: database.is_whole() and all(sql(it, f"select to_regclass('{table}')") for it in database.standbys)

    primary.run("install -d -o postgres /srv/space")
    sql(primary, "create tablespace space location '/srv/space'; drop tablespace space")
    need("the new copies", have_replayed("after_tablespace"))
    sql(primary, "alter system set max_connections = 120")
    primary.run(f"cd /; runuser -u postgres -- /usr/lib/postgresql/15/bin/pg_ctl -D /{HOME}/data stop")
    need("the failover or restart", database.is_whole)
    database.switch_over(primary)
    need("the higher limit", have_replayed("after_limit"))

    # A server that has lost its directory must not go on confirming commits.
    for host in paused, primary:
        pid = host.output(f"head -n 1 /{HOME}/data/postmaster.pid; mv /{HOME}/data /{HOME}/gone; rm -r /{HOME}/gone").strip()
        need("its end", lambda host=host, pid=pid: not host.succeeds(f"kill -0 {pid}"), 15)
        need("all replicas", database.is_whole)
    old = database.primary
    old.run("crm resource restart db")
    need("all replicas", database.is_whole)
    assert database.primary is old
    began = time.monotonic()
    database.primary.run("pkill -STOP -x postgres")
    client.await_write()
    print(f"frozen primary: {client.longest_wait(began):.0f} s")
    need("all replicas", database.is_whole)
    primary, (paused, _) = database.primary, database.standbys

    primary.run("crm -w configure property maintenance-mode=true")
    assert database.replicas() == ""
    primary.run("crm -w configure property maintenance-mode=false")

    status, text = primary.run("crm resource param db-server set settings shared_preload_libraries=pg_stat_statments 2>&1", check=False)
    assert status and "pg_stat_statments" in text, text
    primary.run("crm -w resource param db-server set settings shared_preload_libraries=pg_stat_statements")

    # A server that does not start ends a restart or a round soon, with the cause.
    for host in database.standbys:
        host.run(f"echo \"ssl_cert_file = '/missing'\" >>/{HOME}/data/postgresql.conf; echo ssl = on >>/{HOME}/data/postgresql.conf")
    status, text = primary.run("timeout 60 systole crm resource restart db 2>&1", check=False)
    assert status == 1 and "/missing" in text, text
    for host in database.standbys:
        host.run(f"sed -i /missing/d /{HOME}/data/postgresql.conf")
    need("all replicas", database.is_whole)
    status, text = paused.run("timeout 70 systole maintain -- sh -c 'chmod -x /usr/lib/postgresql/15/bin/postgres' 2>&1", check=False)
    assert status == 1 and "Permission denied" in text, text
    assert database.primary is primary
    client.check()
    client.stop()


def stale_standby(_):
    """A standby that lacks commits is not promoted, whatever the operator prefers. The one that has them comes back."""
    database = build().add()
    client, primary, (stale, current) = Client(database), database.primary, database.standbys
    primary.run(f"crm -w node standby {stale.name}")
    client.await_write()
    primary.run(f"crm -F -w node standby {current.name}")
    client.await_write()
    # Only the primary may serve, so its crashes must not ban it for long.
    for _ in range(3):
        primary.run("pkill -KILL -x postgres")
        client.await_write(35)
    primary.crash()
    stale.run(f"crm -F configure location prefer db role=Promoted inf: {stale.name}; crm node online {stale.name}")
    need("the cause", lambda: f"waits for {primary.name}" in database.replicas())
    assert not within(10, lambda: database.primary)
    stale.run(f"crm node online {current.name}")
    need("all replicas", database.is_whole)
    client.check()
    client.stop()


def adoption(_):
    database = build(has_device=False)
    first, second, third = database.hosts
    sql(first, "create table old as select 42 as n")
    sql(second, "create table other as select 7 as n")
    first.run("echo work_mem=7MB >/etc/postgresql/15/main/conf.d/own.conf; echo host all app 192.0.2.0/24 scram-sha-256 >>/etc/postgresql/15/main/pg_hba.conf")
    third.run(f"install -d -o postgres /{HOME} /{HOME}/data; echo precious >/{HOME}/data/file")
    before, command = first.output("crm configure show"), f"crm service add db --postgresql --ip {ADDRESS}/24"
    for options, causes in [
        ("", ["use --adopt 15/main", "was not created by Systole"]),
        ("--adopt 15/other", ["no cluster 15/other"]),
        ("--adopt 15/main", ["host2", "has data"]),
    ]:
        status, text = first.run(f"{command} {options} 2>&1", check=False)
        assert status and all(it in " ".join(text.replace("│", "").split()) for it in causes), text
        assert first.output("crm configure show") == before
    second.run("pg_ctlcluster 15 main stop; echo manual >/etc/postgresql/15/main/start.conf")
    assert third.output(f"cat /{HOME}/data/file; rm /{HOME}/data/file") == "precious\n"
    database.add("--adopt 15/main")
    client = Client(database)
    assert database.primary is first
    database.switch_over(third)
    assert sql(third, "select n, current_setting('work_mem') from old") == "42|7MB"
    assert second.succeeds("test -s /var/lib/postgresql/15/main/PG_VERSION")
    client.check()
    client.stop()


def restarts(_):
    """Unlogged rows survive each clean stop of the primary, and a restored primary does not overwrite its standbys."""
    database = build(has_device=False)
    first, second, _ = database.hosts
    sql(first, "create unlogged table staged as select generate_series(1, 1000)")
    first.run("echo host all app samenet scram-sha-256 >>/etc/postgresql/15/main/pg_hba.conf")
    client = Client(database.add("--adopt 15/main"))
    copy = second.output(f"stat -c %w /{HOME}/data")
    for command in "true", "crm resource restart db", "systole crm_resource --restart -r db --node host1", "crm -w resource stop db; ! ip address | grep -F 2.100/ && crm -w resource start db":
        first.run(command)
        need("all replicas", database.is_whole)
        assert database.primary is first and sql(first, "select count(*) from staged") == "1000", command
    assert second.output(f"stat -c %w /{HOME}/data") == copy

    # So do they if someone else stops it.
    first.run(f"crm -w maintenance on; cd /; runuser -u postgres -- /usr/lib/postgresql/15/bin/pg_ctl -D /{HOME}/data stop; crm -w maintenance off")
    need("all replicas", database.is_whole)
    assert database.primary is first and sql(first, "select count(*) from staged") == "1000"

    # And if the shutdown checkpoint takes over 30 s, because each write is slow. The definition is that of 0.3.0.
    current = first.output("crm configure show db-server db-ip-after-demote")
    old = current.replace("timeout=600s", "timeout=30s").replace("Optional", "Mandatory")
    assert "timeout=600s" in current and "Optional" in current
    database.cluster.load(old)
    need("its migration", lambda: first.output("crm configure show db-server db-ip-after-demote") == current, 10)
    sql(first, "create unlogged table bulky as select repeat('x', 1000) from generate_series(1, 20000)")
    first.run("setsid -f strace -o /dev/null -e pwrite64 -e inject=pwrite64:delay_enter=18000 -p $(pgrep -f '[c]heckpointer') 2>/dev/null >&2; sleep 1")
    began = time.monotonic()
    first.run("crm resource restart db")
    assert time.monotonic() - began > 30
    need("all replicas", database.is_whole)
    assert database.primary is first and sql(first, "select count(*) from bulky") == "20000"

    # The restart outlasts a dependent's slow stop.
    for host in database.hosts:
        host.run(r"printf '[Service]\nExecStart=sleep infinity\nExecStop=sleep 35\n' >/etc/systemd/system/app.service")
    first.run("crm -w -f - <<END\nconfigure\nprimitive app systemd:app\ncolocation with-db inf: app db:Promoted\norder after-db db:promote app:start\ncommit\nEND")
    began = sql(first, "select pg_postmaster_start_time()")
    first.run("crm resource restart db; crm -w resource stop app")
    assert sql(first, "select pg_postmaster_start_time()") != began

    # A primary that cannot start, and that no standby can replace, keeps its rows.
    first.run("crm -w node standby host2 host3")
    sql(first, "alter system set shared_preload_libraries = 'mistyped'")
    first.run("crm resource restart db", check=False)
    need("the failed start", lambda: "has failed to start" in database.replicas())
    first.run(f"sed -i /mistyped/d /{HOME}/data/postgresql.auto.conf")
    need("the primary", lambda: database.primary is first)
    first.run("crm node online host2 host3")
    need("all replicas", database.is_whole)
    assert sql(first, "select count(*) from staged") == "1000" and second.output(f"stat -c %w /{HOME}/data") == copy

    # A restart whose client dies ends by itself.
    first.run("systole crm resource restart db & until cibadmin -Q | grep -q on-all-restart; do :; done; kill -KILL $!")
    need("the demotion", lambda: not database.primary)
    need("all replicas", database.is_whole)

    first.run(f"""cd /; runuser -u postgres -- bash -ec 'PATH=/usr/lib/postgresql/15/bin; pg_basebackup -c fast -N -D /{HOME}/backup
        pg_ctl -D /{HOME}/backup -o "-p 5999 -c data_directory=/{HOME}/backup -c external_pid_file=/tmp/pid" start; pg_ctl -D /{HOME}/backup stop'""")
    client.await_write()
    first.run(f"crm -w resource stop db && rm -r /{HOME}/data && mv /{HOME}/backup /{HOME}/data && crm resource start db")
    need("all replicas", database.is_whole)
    client.check()
    client.stop()


def two_nodes_then_three(_):
    database = build(("voter",) * 2).add()
    client = Client(database)
    for _ in range(2):
        database.primary.crash()
        client.await_write()
        need("both replicas", database.is_whole)
    for host in database.hosts:
        host.crash()
    need("the cold start", database.is_whole, 180)
    new = Host("host3")
    new.run(f"{INSTALL}; systole join {database.cluster.token('--role voter')} --name host3 --address {new.address}")
    database.hosts.append(new)
    need("the new replica", database.is_whole)
    client.check()
    client.stop()


def upgrade(argument):
    """Each node replaces PostgreSQL's programs and reboots."""
    database = build(("voter",) * int(argument or 3)).add()
    mail = SHARED / "mail"
    for host in database.hosts:
        host.run("printf '#!/bin/sh\\ncat >>/mnt/mail\\n' >/usr/local/bin/sendmail; chmod +x /usr/local/bin/sendmail")
    database.cluster.load("alert mail /var/lib/systole/agents/alert/alert_mail attributes email_sendmail=/usr/local/bin/sendmail to ops@example.org")
    client, began, primaries = Client(database), time.monotonic(), [database.primary]
    command = "cd /usr/lib/postgresql/15/bin; cp -p postgres new; mv new postgres; systemctl restart postgresql; touch /upgraded"
    for host in database.hosts:
        host.run(f"systemd-run -q systole maintain --reboot -- sh -c '{command}'")

    def is_done():
        if (primary := database.primary) not in (None, primaries[-1]):
            primaries.append(primary)
        return database.is_whole() and all(it.succeeds("test -e /upgraded && systole maintain --status") for it in database.hosts)

    need("the round", is_done, 300)
    print(database.hosts[0].output("systole maintain --status"))
    print(f"{len(primaries) - 1} switchovers in {time.monotonic() - began:.0f} s, longest wait {client.longest_wait(began):.1f} s")
    time.sleep(35)
    assert len(primaries) <= 3 and not mail.exists(), database.hosts[0].output("crm service problems")
    client.check()
    client.stop()


def patroni_guide(_):
    guide = (HERE.parent.parent / "docs/patroni.md").read_text().split("```sh\n")[1].split("```")[0]
    database = build(kind=Patroni)
    first, *others = database.hosts
    first.run(f"systole init --name host1 --address {first.address}")
    for host in others:
        need("the daemon", lambda: first.succeeds("systole token"))
        host.run(f"systole join {first.output('systole token').split()[-1]} --name {host.name} --address {host.address}")
    for host in database.hosts:
        host.run(f"printf '127.0.0.1 localhost\\n{host.address} {host.name}\\n' >/etc/hosts")
    first.run(guide)
    database.addresses = [ADDRESS]
    client, began = Client(database), time.monotonic()
    database.switch_over(database.standbys[0])
    client.await_write()
    print(f"switchover: {client.longest_wait(began):.1f} s")
    need("the standbys", database.is_whole)
    database.primary.crash()
    client.await_write()
    client.stop()


CASES = {it.__name__: it for it in (repairs, mishaps, stale_standby, adoption, restarts, two_nodes_then_three, upgrade, patroni_guide, faults, times)}

if __name__ == "__main__":
    enter(Path(sys.argv[1]).resolve())
    Host.disk_mib = 900
    for name, _, argument in (it.partition("=") for it in sys.argv[2:] or CASES):
        try:
            CASES[name](argument)
        except (OSError, AssertionError):
            for it in (it for it in databases[-1].hosts if it.is_on):
                print(f"== {it.name}", it.output(f"journalctl -u systole -n 150 -o short-precise; cat /{HOME}/state.json /run/postgresql/systole-*/*.json"))
                print(it.output("tail -n 25 /var/log/postgresql/*.log; crm status; cibadmin -Q | grep '<replication'"))
            raise
        print(f"ok {name}")
        for host in databases[-1].hosts:
            host.crash()
