package main

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

// ask sends a request without the library's client, repeats it for the duration, and prints each answer. The nodes have no curl.
// A path goes to the control socket. A URL is asked as a stranger would, who has no certificate and verifies none.
func ask(ctx context.Context, socket, method, target, body string, duration time.Duration) error {
	transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	if strings.HasPrefix(target, "/") {
		target = "http://control.socket" + target
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}
	}
	began := time.Now()
	for {
		if err := send(ctx, transport, method, target, body); err != nil || time.Since(began) >= duration {
			return err
		}
	}
}

func send(ctx context.Context, transport *http.Transport, method, target, body string) error {
	request, err := http.NewRequestWithContext(ctx, method, target, strings.NewReader(body))
	if err != nil {
		return err
	}
	answer, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if _, err := io.Copy(os.Stdout, answer.Body); err != nil {
		return err
	}
	if answer.StatusCode != http.StatusOK {
		return errors.New(answer.Status)
	}
	return nil
}
