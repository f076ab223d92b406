package main

import (
	"github.com/canonical/microcluster/v3/microcluster"
	"github.com/canonical/microcluster/v3/microcluster/types"
)

type (
	application  = *microcluster.MicroCluster
	daemonState  = types.State
	dqliteMember = types.DqliteMember
	hooks        = types.Hooks
	newMember    = types.ClusterMemberLocal
)

func newApp(stateDir string) (application, error) {
	return microcluster.App(microcluster.Args{StateDir: stateDir})
}

func daemonArgs() microcluster.DaemonArgs {
	return microcluster.DaemonArgs{}
}
