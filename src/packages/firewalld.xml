<?xml version="1.0" encoding="utf-8"?>
<service>
  <short>Systole</short>
  <description>Traffic between the nodes of a Systole cluster: replication and commands (5405), leases (5406), remote nodes (3121), and a pair (VRRP, 5407).</description>
  <port protocol="tcp" port="5405-5406"/>
  <port protocol="udp" port="5406-5407"/>
  <protocol value="vrrp"/>
  <port protocol="tcp" port="3121"/>
</service>
