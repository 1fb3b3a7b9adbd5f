<?xml version="1.0"?>
<resource-agent name="remote" version="1.0">
  <version>1.1</version>
  <longdesc lang="en">
The connection to a remote node: a machine that is no member of the cluster and runs `systole remote`. The resource has
the name that the remote node has, and while it is started, resources can run there. It is carried out by the cluster
itself, not by a program.
  </longdesc>
  <shortdesc lang="en">Connection to a remote node</shortdesc>
  <parameters>
    <parameter name="server" unique="1" reloadable="0">
      <longdesc lang="en">Name or address of the machine; the name of the resource if not given.</longdesc>
      <shortdesc lang="en">Where the remote node listens</shortdesc>
      <content type="string"/>
    </parameter>
    <parameter name="port" unique="1" reloadable="0">
      <longdesc lang="en">TCP port at which the remote node listens.</longdesc>
      <shortdesc lang="en">Port of the remote node</shortdesc>
      <content type="integer" default="3121"/>
    </parameter>
    <parameter name="reconnect_interval" unique="0" reloadable="1">
      <longdesc lang="en">After a lost connection that could not be made again, how long to wait before it is tried anew. Without it,
what failed stays so until it is cleaned up.</longdesc>
      <shortdesc lang="en">Pause before a new attempt</shortdesc>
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
