package main

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"path"
)

// ownPrefix begins the paths of the endpoints that microd adds to the library's, as a product would.
const ownPrefix = "1.0"

// A member is what those endpoints need of the library.
type member interface {
	name() string
	isNotification(*http.Request) bool
	// askOthers posts a notification to every other member, and returns their answers.
	askOthers(ctx context.Context, to url.URL, body any) ([]any, error)
	// askLeader posts to the leader, which passes the request on to the member target.
	askLeader(ctx context.Context, target string, to url.URL, body any) (any, error)
}

// A route is an endpoint that takes POST, and passes it on if it has the parameter target.
type route struct {
	path string
	// isOpen admits callers whose certificates are not trusted.
	isOpen bool
	// permits is a further condition of access, or nil.
	permits func(*http.Request) bool
	answer  func(member, *http.Request) (any, error)
}

var routes = []route{
	{path: "echo/{word}", answer: echo},
	{path: "open/{word}", isOpen: true, answer: echo},
	{path: "guarded/{word}", isOpen: true, permits: hasKey, answer: echo},
	{path: "others/{word}", answer: relayToOthers},
	{path: "leader/{word}", answer: relayThroughLeader},
}

func hasKey(request *http.Request) bool {
	return request.URL.Query().Has("key")
}

// echo says which member got the request, and what arrived there.
func echo(self member, request *http.Request) (any, error) {
	var body any
	err := json.NewDecoder(request.Body).Decode(&body)
	return map[string]any{
		"member":       self.name(),
		"word":         path.Base(request.URL.EscapedPath()),
		"key":          request.URL.Query().Get("key"),
		"body":         body,
		"notification": self.isNotification(request),
	}, err
}

func relayToOthers(self member, request *http.Request) (any, error) {
	return self.askOthers(request.Context(), echoOf(request), self.name())
}

func relayThroughLeader(self member, request *http.Request) (any, error) {
	target := request.URL.Query().Get("for")
	return self.askLeader(request.Context(), target, echoOf(request), self.name())
}

// echoOf returns the address of echo, with the word and the parameters of this request.
func echoOf(request *http.Request) url.URL {
	to := (&url.URL{RawQuery: request.URL.RawQuery}).JoinPath("echo", path.Base(request.URL.EscapedPath()))
	return *to
}
