# 300 requests to each virtual server, from 50 addresses in turn, and how many each real server got:
#   ADDRESS PORT N N N
use strict;
use warnings;
use Socket;

system 'ip route replace local 10.3.0.0/16 dev lo; ip route replace 192.0.2.100/31 via 192.0.2.11' and die 'no routes';
# A repeated port can match a connection that is still closing, and is then scheduled twice or not at all.
my $source_port = 20000;
for (@ARGV) {
    my ($address, $port) = split /:/;
    my $virtual = sockaddr_in($port, inet_aton($address));
    my %answers = (1 => 0, 2 => 0, 3 => 0);
    for my $n (1 .. 300) {
        socket my $server, PF_INET, SOCK_STREAM, 0 or die "socket: $!";
        bind $server, sockaddr_in(++$source_port, inet_aton('10.3.0.' . (1 + $n % 50))) or die "bind: $!";
        connect $server, $virtual or die "$_: $!";
        syswrite $server, "GET /who HTTP/1.0\r\n\r\n";
        local $/;
        $answers{$1}++ if <$server> =~ /\.(\d)$/;
    }
    print "$address $port $answers{1} $answers{2} $answers{3}\n";
}
