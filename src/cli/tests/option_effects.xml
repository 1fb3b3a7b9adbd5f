<cib crm_feature_set="3.16.1" validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0" have-quorum="1" dc-uuid="1">
  <configuration>
    <crm_config>
      <cluster_property_set id="cib-bootstrap-options">
        <nvpair id="fencing" name="stonith-enabled" value="false"/>
        <nvpair id="acl" name="enable-acl" value="yes"/>
        <nvpair id="limit" name="batch-limit" value="3"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="n1">
        <instance_attributes id="nodes-1"><nvpair id="n1-password" name="password" value="hunter2"/></instance_attributes>
        <utilization id="n1-capacity"><nvpair id="n1-cpu" name="cpu" value="4"/></utilization>
      </node>
      <node id="2" uname="n2"/>
      <node id="3" uname="n3">
        <instance_attributes id="nodes-3"><nvpair id="n3-standby" name="standby" value="on"/></instance_attributes>
      </node>
    </nodes>
    <resources>
      <primitive id="a" class="ocf" provider="systole" type="Dummy" description="first">
        <instance_attributes id="a-params">
          <nvpair id="a-passwd" name="passwd" value="hunter2"/>
          <nvpair id="a-fake" name="fake" value="1"/>
        </instance_attributes>
        <meta_attributes id="a-meta"><nvpair id="a-priority" name="priority" value="2"/></meta_attributes>
        <utilization id="a-needs"><nvpair id="a-cpu" name="cpu" value="1"/></utilization>
        <operations><op id="a-monitor" name="monitor" interval="10s"/></operations>
      </primitive>
      <group id="g">
        <primitive id="b" class="ocf" provider="systole" type="Dummy"/>
        <primitive id="c" class="ocf" provider="systole" type="Dummy"/>
      </group>
      <clone id="ms">
        <meta_attributes id="ms-meta"><nvpair id="ms-promotable" name="promotable" value="true"/></meta_attributes>
        <primitive id="s" class="ocf" provider="systole" type="Stateful"/>
      </clone>
      <primitive id="spare" class="ocf" provider="systole" type="Dummy"/>
      <primitive id="ghost" class="ocf" provider="absent" type="Absent"/>
    </resources>
    <constraints>
      <rsc_colocation id="g-with-a" rsc="g" with-rsc="a" score="INFINITY"/>
      <rsc_colocation id="ghost-with-g" rsc="ghost" with-rsc="g" score="10"/>
      <rsc_location id="cli-prefer-g" rsc="g" role="Started" node="n1" score="INFINITY"/>
      <rsc_location id="cli-ban-g-on-n3" rsc="g" role="Started" node="n3" score="-INFINITY"/>
      <rsc_location id="cli-ban-g-on-n2" rsc="g" role="Started">
        <rule id="expired" score="-INFINITY" boolean-op="and">
          <expression id="on-n2" attribute="#uname" operation="eq" value="n2"/>
          <date_expression id="until" operation="lt" end="2001-01-01 00:00:00Z"/>
        </rule>
      </rsc_location>
      <rsc_ticket id="needs-T" rsc="spare" ticket="T"/>
    </constraints>
    <op_defaults><meta_attributes id="op-options"><nvpair id="timeout" name="timeout" value="9s"/></meta_attributes></op_defaults>
    <tags><tag id="tg"><obj_ref id="a"/><obj_ref id="g"/></tag></tags>
    <acls>
      <acl_role id="reader"><acl_permission id="reads" kind="read" xpath="//resources"/></acl_role>
      <acl_target id="bob"><role id="reader"/></acl_target>
    </acls>
  </configuration>
  <status>
    <node_state id="1" uname="n1" in_ccm="true" crmd="online" join="member" expected="member">
      <transient_attributes id="1"><instance_attributes id="status-1">
        <nvpair id="status-1-0" name="x" value="1"/>
        <nvpair id="status-1-1" name="master-s" value="10"/>
        <nvpair id="status-1-2" name="fail-count-a#monitor_10000" value="2"/>
        <nvpair id="status-1-3" name="fail-count-b#start_0" value="1"/>
      </instance_attributes></transient_attributes>
      <lrm id="1"><lrm_resources>
        <lrm_resource id="a" class="ocf" provider="systole" type="Dummy">
          <lrm_rsc_op id="a_last_0" operation_key="a_start_0" operation="start" interval="0"
            call-id="1" rc-code="0" op-status="0" last-rc-change="9" transition-key="1:0:0:u"/>
          <lrm_rsc_op id="a_last_failure_0" operation_key="a_monitor_10000" operation="monitor" interval="10000"
            call-id="2" rc-code="7" op-status="0" last-rc-change="9" transition-key="1:0:0:u"/>
          <lrm_rsc_op id="a_monitor_10000" operation_key="a_monitor_10000" operation="monitor" interval="10000"
            call-id="6" rc-code="0" op-status="0" last-rc-change="9" transition-key="1:0:0:u"/>
        </lrm_resource>
        <lrm_resource id="b" class="ocf" provider="systole" type="Dummy">
          <lrm_rsc_op id="b_last_0" operation_key="b_start_0" operation="start" interval="0"
            call-id="3" rc-code="0" op-status="0" last-rc-change="9" transition-key="1:0:0:u"/>
        </lrm_resource>
        <lrm_resource id="s" class="ocf" provider="systole" type="Stateful">
          <lrm_rsc_op id="s_last_0" operation_key="s_promote_0" operation="promote" interval="0"
            call-id="4" rc-code="0" op-status="0" last-rc-change="9" transition-key="1:0:0:u"/>
        </lrm_resource>
      </lrm_resources></lrm>
    </node_state>
    <node_state id="2" uname="n2" in_ccm="true" crmd="online" join="member" expected="member">
      <transient_attributes id="2"><instance_attributes id="status-2">
        <nvpair id="status-2-0" name="x" value="5"/>
        <nvpair id="status-2-1" name="fail-count-a#monitor_10000" value="1"/>
      </instance_attributes></transient_attributes>
      <lrm id="2"><lrm_resources>
        <lrm_resource id="s" class="ocf" provider="systole" type="Stateful">
          <lrm_rsc_op id="s_last_0" operation_key="s_start_0" operation="start" interval="0"
            call-id="3" rc-code="0" op-status="0" last-rc-change="9" transition-key="1:0:0:u"/>
        </lrm_resource>
      </lrm_resources></lrm>
    </node_state>
    <tickets>
      <ticket_state id="T" granted="true" owner="site1"/>
      <ticket_state id="U" granted="false" standby="true"/>
    </tickets>
  </status>
</cib>
