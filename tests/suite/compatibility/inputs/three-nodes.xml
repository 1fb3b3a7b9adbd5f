<cib validate-with="pacemaker-3.9" admin_epoch="0" epoch="1" num_updates="0" have-quorum="1">
  <configuration>
    <crm_config>
      <cluster_property_set id="options">
        <nvpair id="strategy" name="placement-strategy" value="utilization"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="n1">
        <utilization id="n1-size"><nvpair id="n1-cpu" name="cpu" value="4"/></utilization>
      </node>
      <node id="2" uname="n2">
        <utilization id="n2-size"><nvpair id="n2-cpu" name="cpu" value="4"/></utilization>
      </node>
      <node id="3" uname="n3"/>
    </nodes>
    <resources>
      <primitive id="fence" class="stonith" type="fence_dummy"/>
      <primitive id="web" class="ocf" provider="systole" type="Dummy">
        <utilization id="web-size"><nvpair id="web-cpu" name="cpu" value="1"/></utilization>
      </primitive>
      <primitive id="off" class="ocf" provider="systole" type="Dummy">
        <meta_attributes id="off-meta"><nvpair id="off-role" name="target-role" value="Stopped"/></meta_attributes>
      </primitive>
      <primitive id="follower" class="ocf" provider="systole" type="Dummy"/>
    </resources>
    <constraints>
      <rsc_location id="prefer" rsc="web" node="n1" score="100"/>
      <rsc_colocation id="with-off" rsc="follower" with-rsc="off" score="INFINITY"/>
    </constraints>
  </configuration>
  <status/>
</cib>
