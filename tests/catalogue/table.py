"""The catalogue: servers as Debian 12 ships them, each with a real client. To add one, add a row."""

from dataclasses import dataclass

NAME, ADDRESS = "subject", "192.0.2.100"
ADD = f"crm service add {NAME} --ip {ADDRESS}/24"


@dataclass(frozen=True)
class Row:
    name: str
    # The server and its client.
    packages: str
    units: str
    port: int
    # The server's executable, which the step `break` kills and disables.
    program: str
    # Succeeds if the server at $IP answers.
    client: str
    # What a user must change for remote clients, as a shell script.
    setup: str = ""
    check: str = ""
    # Replaces `crm service add --unit`.
    command: str = ""
    # A host that has this file listens, but is only a replica.
    replica_file: str = ""

    @property
    def add(self):
        units = "".join(f" --unit {it}" for it in self.units.split())
        return self.command or ADD + units + (f" --check {self.check}" if self.check else "")


HTTP, LOCAL = "curl -sf http://$IP/", "http://localhost/"
DNS, SMTP = "dig +short +tries=1 @$IP localhost | grep 127.0.0.1", "curl -s -X NOOP smtp://$IP/client"
HAPROXY = r"printf 'frontend web\n bind :80\n http-request return status 200\n' >>/etc/haproxy/haproxy.cfg"
REDIS = r"printf 'bind *\nprotected-mode no\n' >>/etc/redis/redis.conf"
MARIADB = r"""echo 'create user if not exists app;' >/etc/mysql/users.sql
printf '[mysqld]\nbind-address=*\ninit-file=/etc/mysql/users.sql\n' >/etc/mysql/mariadb.conf.d/90-own.cnf"""
POSTGRESQL = """cd /etc/postgresql/15/main; echo "listen_addresses='*'" >conf.d/own.conf; echo host all all samenet trust >>pg_hba.conf"""
UNBOUND = r"printf 'server:\n interface-automatic: yes\n access-control: 192.0.2.0/24 allow\n' >/etc/unbound/unbound.conf.d/own.conf"
MOSQUITTO = r"printf 'listener 1883\nallow_anonymous true\n' >/etc/mosquitto/conf.d/own.conf"
SQUID = r"printf 'acl clients src 192.0.2.0/24\nhttp_access allow clients\n' >/etc/squid/conf.d/own.conf"
PHP = """echo '<?php echo 6 * 7;' >/var/www/html/index.php
echo 'server { listen 80; root /var/www/html; location / { include snippets/fastcgi-php.conf; fastcgi_pass unix:/run/php/php8.2-fpm.sock; } }' \
    >/etc/nginx/sites-available/default"""
# The unit is that of `podman generate systemd --new`. The hosts' root is an overlay, and they may not create devices or keys.
PODMAN = r"""install -D /bin/busybox /srv/image/httpd; echo ok >/srv/image/index.html
printf '[storage]\ndriver="vfs"\nrunroot="/run/containers"\ngraphroot="/var/lib/containers"\n' >/etc/containers/storage.conf
printf '[containers]\npids_limit=0\nkeyring=false\ndefault_ulimits=[]\n[engine]\nruntime="runc"\n' >/etc/containers/containers.conf
cat >/etc/systemd/system/container-web.service <<END
[Service]
Environment=PODMAN_SYSTEMD_UNIT=%n
Restart=on-failure
TimeoutStopSec=70
ExecStartPre=/bin/rm -f %t/%n.ctr-id
ExecStart=/usr/bin/podman run --cidfile=%t/%n.ctr-id --cgroups=no-conmon --rm --sdnotify=conmon --replace -d --name web \
    --init --network host --rootfs /srv/image /httpd -f
ExecStop=/usr/bin/podman stop --ignore -t 10 --cidfile=%t/%n.ctr-id
ExecStopPost=/usr/bin/podman rm -f --ignore -t 10 --cidfile=%t/%n.ctr-id
Type=notify
NotifyAccess=all
[Install]
WantedBy=multi-user.target
END
systemctl -q enable container-web"""
EXIM = "sed -i \"/^dc_local_interfaces/s/=.*/=''/\" /etc/exim4/update-exim4.conf.conf"
LSB = f"""crm -w -f - <<END
configure
primitive {NAME}-ip IPaddr2 params ip={ADDRESS} cidr_netmask=24 op monitor interval=5s
primitive {NAME}-script lsb:xinetd op monitor interval=10s
group {NAME} {NAME}-ip {NAME}-script
commit
END"""
XINETD = "sed -i '0,/disable.*= yes/s//disable = no/' /etc/xinetd.d/daytime"
POSTGRES = "/usr/lib/postgresql/15/bin/postgres"

ROWS = [
    Row("nginx", "nginx", "nginx", 80, "/usr/sbin/nginx", HTTP, check=LOCAL),
    Row("apache", "apache2 apache2-bin", "apache2", 80, "/usr/sbin/apache2", HTTP, check=LOCAL),
    Row("lighttpd", "lighttpd", "lighttpd", 80, "/usr/sbin/lighttpd", HTTP),
    Row("haproxy", "haproxy", "haproxy", 80, "/usr/sbin/haproxy", HTTP, HAPROXY, LOCAL),
    Row("redis", "redis-server redis-tools", "redis-server", 6379, "/usr/bin/redis-server", "redis-cli -h $IP incr n | grep '^[0-9]'", REDIS),
    Row("memcached", "memcached libmemcached-tools", "memcached", 11211, "/usr/bin/memcached", "memcstat -s $IP", "sed -i /^-l/d /etc/memcached.conf"),
    Row("mariadb", "mariadb-server", "mariadb", 3306, "/usr/sbin/mariadbd", "mariadb -h $IP -u app -e 'select 1'", MARIADB),
    Row("postgresql", "postgresql postgresql-15", "postgresql", 5432, POSTGRES, "/usr/lib/postgresql/15/bin/psql -h $IP -U postgres -c 'select 1'", POSTGRESQL),
    Row("postfix", "postfix", "postfix", 25, "/usr/lib/postfix/sbin/master", SMTP),
    Row("bind", "bind9 bind9-dnsutils", "named", 53, "/usr/sbin/named", DNS),
    Row("unbound", "unbound dns-root-data bind9-dnsutils", "unbound", 53, "/usr/sbin/unbound", DNS, UNBOUND),
    Row("dnsmasq", "dnsmasq dnsmasq-base bind9-dnsutils", "dnsmasq", 53, "/usr/sbin/dnsmasq", DNS),
    Row("mosquitto", "mosquitto mosquitto-clients", "mosquitto", 1883, "/usr/sbin/mosquitto", "mosquitto_pub -h $IP -q 1 -t a -m b", MOSQUITTO),
    Row("samba", "samba smbclient", "smbd", 445, "/usr/sbin/smbd", "smbclient -N //$IP/IPC$ -c exit"),
    Row("squid", "squid", "squid", 3128, "/usr/sbin/squid", "curl -sf http://$IP:3128/squid-internal-static/icons/SN.png", SQUID),
    Row("vsftpd", "vsftpd", "vsftpd", 21, "/usr/sbin/vsftpd", "curl -s ftp://$IP/", "sed -i /^anonymous_enable/s/NO/YES/ /etc/vsftpd.conf"),
    Row("php-fpm", "php8.2-fpm nginx", "php8.2-fpm nginx", 80, "/usr/sbin/php-fpm8.2", f"{HTTP}index.php | grep 42", PHP, f"{LOCAL}index.php"),
    Row("podman", "podman runc catatonit", "container-web", 80, "/srv/image/httpd", HTTP, PODMAN, LOCAL),
    Row("rpcbind-socket", "rpcbind", "rpcbind.socket", 111, "/sbin/rpcbind", "rpcinfo -T tcp $IP portmapper 4"),
    Row("exim-init-script", "exim4-daemon-light exim4-base", "exim4", 25, "/usr/sbin/exim4", SMTP, EXIM),
    Row("xinetd-lsb", "xinetd", "xinetd", 13, "/usr/sbin/xinetd", "busybox nc $IP 13 | grep UTC", XINETD, command=LSB),
    Row("postgresql-replicated", "postgresql postgresql-15", "postgresql", 5432, POSTGRES, "/usr/lib/postgresql/15/bin/pg_isready -h $IP", command=f"{ADD} --postgresql", replica_file=f"var/lib/postgresql/{NAME}-server/data/standby.signal"),
]  # fmt: skip
