#!/usr/bin/perl
# Real servers that are well or fail in one way, as a file says: DIR/PORT has the word, and each port has a server of its own.
#
#   servers.pl DIR PORT...
#
# closed           nobody listens
# drop, reject     packets are dropped; answered by ICMP "host unreachable"
# tcp, flap        connections are taken; the same, but not for 0.3 s of each second
# http, http-...   503, 302, other (another page), short, reset, slow, noise, silent, close
# smtp, smtp-...   554, silent
# tls, tls-...     other (another certificate), none (plain text)
# dns, dns-...     fail (SERVFAIL), silent
# udp              datagrams are taken
# ping, ping-drop  echo requests are answered, or not; the port is only a name
use strict;
use warnings;
use Socket;
use IO::Socket::INET;

my ($dir, @ports) = @ARGV;
my (%is, %child);
$SIG{TERM} = $SIG{INT} = sub { kill 'KILL', map { -$_ } grep { $_ } values %child; exit };

while (1) {
    for my $port (@ports) {
        open my $file, '<', "$dir/$port" or next;
        my $wanted = <$file> // '';
        $wanted =~ s/\s+//g;
        next if $wanted eq '' || $wanted eq ($is{$port} // '');
        if ($child{$port}) { kill 'KILL', -$child{$port}; waitpid $child{$port}, 0 }
        rule($port, $is{$port} // '', 'delete');
        rule($port, $wanted, 'add');
        $is{$port} = $wanted;
        $child{$port} = fork;
        if (!$child{$port}) { setpgrp; $SIG{TERM} = 'DEFAULT'; serve($port, $wanted); exit }
        setpgrp $child{$port}, $child{$port};
    }
    select undef, undef, undef, 0.02;
}

# What the network does. The table of a port has its name.
sub rule {
    my ($port, $how, $verb) = @_;
    my %what = (drop => "tcp dport $port drop", reject => "tcp dport $port reject with icmp host-unreachable",
        'ping-drop' => 'icmp type echo-request drop');
    my $what = $what{$how} or return;
    return system "nft delete table ip fault_$port" if $verb eq 'delete';
    system "nft 'table ip fault_$port { chain c { type filter hook input priority 0; $what; }; }'";
}

sub serve {
    my ($port, $how) = @_;
    sleep 3600 while $how eq 'closed' || $how =~ /^ping/;
    exec qw(openssl s_server -quiet -www -accept), $port, '-cert', "$dir/$how.pem", '-key', "$dir/$how.pem"
        if $how eq 'tls' || $how eq 'tls-other';
    return datagrams($port, $how) if $how =~ /^(dns|udp)/;
    my $server;
    if ($how eq 'flap') {
        while (1) {
            $server = IO::Socket::INET->new(LocalPort => $port, Listen => 64, ReuseAddr => 1);
            select undef, undef, undef, 0.7;
            undef $server;
            select undef, undef, undef, 0.3;
        }
    }
    until ($server = IO::Socket::INET->new(LocalPort => $port, Listen => 64, ReuseAddr => 1)) { select undef, undef, undef, 0.01 }
    local $SIG{CHLD} = 'IGNORE';
    while (1) {
        my $client = $server->accept or next;
        next if fork;
        talk($client, $how);
        exit;
    }
}

sub talk {
    my ($client, $how) = @_;
    $client->autoflush(1);
    my $page = "all is well\n";
    if ($how =~ /^http/) {
        while (my $line = <$client>) { last if $line =~ /^\r?\n$/ }
        return if $how eq 'http-close';
        sleep 60 if $how eq 'http-silent';
        sleep 3 if $how eq 'http-slow';
        return print $client "what do you want?\n" if $how eq 'http-noise';
        my ($status) = $how =~ /(\d+)/;
        $status //= 200;
        $page = "something else\n" if $how eq 'http-other';
        my $length = length $page;
        print $client "HTTP/1.0 $status X\r\nContent-Length: $length\r\n\r\n";
        return print $client substr $page, 0, 4 if $how eq 'http-short';
        if ($how eq 'http-reset') {
            print $client substr $page, 0, 4;
            setsockopt $client, SOL_SOCKET, SO_LINGER, pack 'ii', 1, 0;
            return close $client;
        }
        print $client $page;
    } elsif ($how =~ /^smtp/) {
        sleep 60 if $how eq 'smtp-silent';
        return print $client "554 no service\r\n" if $how eq 'smtp-554';
        print $client "220 here\r\n";
        while (my $line = <$client>) {
            print $client $line =~ /^QUIT/i ? "221 bye\r\n" : "250 well\r\n";
            last if $line =~ /^QUIT/i;
        }
    } elsif ($how eq 'tls-none') {
        print $client "hello\n";
    } else {
        # Until the client has enough.
        my $line = <$client>;
    }
}

sub datagrams {
    my ($port, $how) = @_;
    my $socket = IO::Socket::INET->new(LocalPort => $port, Proto => 'udp') or die $!;
    while (defined(my $peer = $socket->recv(my $asked, 4096))) {
        next if $how ne 'dns' && $how ne 'dns-fail';
        # The question again, as an answer with its code.
        substr $asked, 2, 2, pack 'n', $how eq 'dns' ? 0x8180 : 0x8182;
        $socket->send($asked, 0, $peer);
    }
}
