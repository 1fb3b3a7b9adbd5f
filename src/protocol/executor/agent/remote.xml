<?xml version="1.0"?>
<resource-agent name="remote" version="1.0">
  <version>1.1</version>
  <longdesc lang="en">
Connection to a remote node: a machine that runs `systole remote` and is not a cluster member. The resource name is
the name of the remote node, which can run resources while the connection is started. This agent is built into the
daemon.
  </longdesc>
  <shortdesc lang="en">Connection to a remote node</shortdesc>
  <parameters>
    <parameter name="server" unique="1" reloadable="0">
      <longdesc lang="en">Host name or address of the remote node. Defaults to the resource name.</longdesc>
      <shortdesc lang="en">Address of the remote node</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="port" unique="1" reloadable="0">
      <longdesc lang="en">TCP port on which the remote node listens.</longdesc>
      <shortdesc lang="en">Port of the remote node</shortdesc>
      <content type="integer" default="3121"/>
    </parameter>
    <parameter name="reconnect_interval" unique="0" reloadable="1">
      <longdesc lang="en">How long to wait before retrying after the connection was lost and reconnecting failed. If unset,
the failure remains until it is cleaned up.</longdesc>
      <shortdesc lang="en">Reconnect interval</shortdesc>
      <content type="time" default="0"/>
    </parameter>
  </parameters>
  <actions>
    <action name="start" timeout="60s"/>
    <action name="stop" timeout="60s"/>
    <action name="monitor" timeout="30s"/>
    <action name="reload-agent" timeout="60s"/>
    <action name="migrate_to" timeout="60s"/>
    <action name="migrate_from" timeout="60s"/>
    <action name="validate-all" timeout="20s"/>
    <action name="meta-data" timeout="5s"/>
  </actions>
</resource-agent>
