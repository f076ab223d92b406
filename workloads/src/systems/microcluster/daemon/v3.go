package main

import (
	"context"
	"net/http"
	"net/url"

	"github.com/canonical/microcluster/v3/microcluster"
	"github.com/canonical/microcluster/v3/microcluster/types"
)

type (
	application    = *microcluster.MicroCluster
	daemonState    = types.State
	dqliteMember   = types.DqliteMember
	hooks          = types.Hooks
	newMember      = types.ClusterMemberLocal
	daemonConfig   = types.DaemonConfig
	endpoint       = types.Endpoint
	endpointAction = types.EndpointAction
	reply          = types.Response
	resources      = types.Resources
	server         = types.Server
)

func newApp(stateDir string) (application, error) {
	return microcluster.App(microcluster.Args{StateDir: stateDir})
}

func daemonArgs() microcluster.DaemonArgs {
	return microcluster.DaemonArgs{}
}

func onHeartbeat(all *hooks, action func()) {
	all.OnHeartbeat = func(context.Context, daemonState, map[string]types.RoleStatus) error {
		action()
		return nil
	}
}

func replyOf(answer any, err error) reply {
	if err != nil {
		return types.SmartError(err)
	}
	return types.SyncResponse(true, answer)
}

func (libraryMember) isNotification(request *http.Request) bool {
	return types.IsNotification(request)
}

func (self libraryMember) askOthers(ctx context.Context, to url.URL, body any) (answers []any, err error) {
	others, err := self.state.Connect().Cluster(true)
	if err != nil {
		return nil, err
	}
	err = others.Query(ctx, false, func(ctx context.Context, other types.Client) error {
		answers = append(answers, nil)
		return other.Query(ctx, http.MethodPost, ownPrefix, &to, body, &answers[len(answers)-1])
	})
	return answers, err
}

func (self libraryMember) askLeader(ctx context.Context, target string, to url.URL, body any) (answer any, err error) {
	leader, err := self.state.Connect().Leader(false)
	if err == nil {
		err = leader.UseTarget(target).Query(ctx, http.MethodPost, ownPrefix, &to, body, &answer)
	}
	return answer, err
}
