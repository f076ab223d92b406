package tours

import "testing"

func TestNative(t *testing.T) {
	run(t, "servers form a cluster, and find it again after a restart", serversFormClusters)
	run(t, "a server hands over its vote and its lead", serversHandOver)
	run(t, "a server refuses wrong settings and garbled files", serversRefuseMistakes)
	run(t, "dqlite gives out roles by failure domain and weight, and replaces a lost voter", nodesManageRoles)
	run(t, "a node reads its plain snapshots, with any block size", func(v *visit) { restartsKeepData(v, false) })
	run(t, "a node reads its compressed snapshots, with any block size", func(v *visit) { restartsKeepData(v, true) })
	run(t, "a running node refuses new settings", runningNodesKeepSettings)
	run(t, "a node that does not run refuses to stop or hand over", idleNodesDoNotStop)
}
