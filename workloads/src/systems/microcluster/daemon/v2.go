package main

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"github.com/canonical/lxd/lxd/response"
	"github.com/canonical/lxd/shared/api"
	"github.com/canonical/microcluster/v2/client"
	"github.com/canonical/microcluster/v2/cluster"
	"github.com/canonical/microcluster/v2/microcluster"
	"github.com/canonical/microcluster/v2/rest"
	"github.com/canonical/microcluster/v2/rest/types"
	"github.com/canonical/microcluster/v2/state"
)

type (
	daemonState    = state.State
	dqliteMember   = cluster.DqliteMember
	hooks          = state.Hooks
	newMember      = types.ClusterMemberLocal
	daemonConfig   = types.DaemonConfig
	endpoint       = rest.Endpoint
	endpointAction = rest.EndpointAction
	reply          = response.Response
	resources      = rest.Resources
	server         = rest.Server
)

// application adds the methods that v3 has on MicroCluster and v2 has on its client.
type application struct{ *microcluster.MicroCluster }

func newApp(stateDir string) (application, error) {
	app, err := microcluster.App(microcluster.Args{StateDir: stateDir})
	return application{app}, err
}

func daemonArgs() microcluster.DaemonArgs {
	return microcluster.DaemonArgs{Verbose: true}
}

func (app application) Shutdown(ctx context.Context) error {
	client, err := app.LocalClient()
	if err != nil {
		return err
	}
	return client.ShutdownDaemon(ctx)
}

func (app application) GetClusterMembers(ctx context.Context) ([]types.ClusterMember, error) {
	client, err := app.LocalClient()
	if err != nil {
		return nil, err
	}
	return client.GetClusterMembers(ctx)
}

func (app application) RemoveClusterMember(ctx context.Context, name, address string, force bool) error {
	if address != "" {
		return errors.New("microcluster v2 removes by name only; leave out --address")
	}
	client, err := app.LocalClient()
	if err != nil {
		return err
	}
	return client.DeleteClusterMember(ctx, name, force)
}

func onHeartbeat(all *hooks, action func()) {
	all.OnHeartbeat = func(context.Context, daemonState) error {
		action()
		return nil
	}
}

func replyOf(answer any, err error) reply {
	if err != nil {
		return response.SmartError(err)
	}
	return response.SyncResponse(true, answer)
}

func (libraryMember) isNotification(request *http.Request) bool {
	return client.IsNotification(request)
}

func (self libraryMember) askOthers(ctx context.Context, to url.URL, body any) (answers []any, err error) {
	others, err := self.state.Cluster(true)
	if err != nil {
		return nil, err
	}
	err = others.Query(ctx, false, func(ctx context.Context, other *client.Client) error {
		answers = append(answers, nil)
		return other.Query(ctx, http.MethodPost, ownPrefix, &api.URL{URL: to}, body, &answers[len(answers)-1])
	})
	return answers, err
}

func (self libraryMember) askLeader(ctx context.Context, target string, to url.URL, body any) (answer any, err error) {
	leader, err := self.state.Leader()
	if err == nil {
		err = leader.UseTarget(target).Query(ctx, http.MethodPost, ownPrefix, &api.URL{URL: to}, body, &answer)
	}
	return answer, err
}
