// Package tours uses go-dqlite's public interface as a product would, and compares each answer with the documented one.
//
// Each test is about one subject, and has a subtest for each claim. A claim that only needs a database uses the cluster
// that -members names, or else one of its own. A claim that changes members or settings embeds dqlite nodes in this
// process, on loopback. Files with C cannot be files of tests, so they and their helpers are the package itself.
//
// The package must compile with go-dqlite 3.0.0, because users test checkouts of that age.
package tours

import (
	"context"
	"flag"
	"fmt"
	"os"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"
)

const (
	// A check takes a second or two on an idle machine.
	checkLimit = 20 * time.Second
	// A call that honours its context ends within this time after the limit.
	hangLimit    = 2 * time.Second
	pollInterval = 20 * time.Millisecond
)

var members = flag.String("members", "", "addresses of a cluster to test, separated by commas")

// A visit is one execution of a subtest. Its context ends with the subtest's time.
type visit struct {
	context.Context
	t         *testing.T
	folder    string
	addresses []string
	cleanups  []func()
}

// run tests one claim about a correct library. It cleans up only after a success, because closing a damaged node can hang.
func run(t *testing.T, claim string, body func(*visit)) {
	t.Helper()
	t.Run(claim, func(t *testing.T) {
		folder := must(os.MkdirTemp("", "tour"))
		defer os.RemoveAll(folder)
		ctx, cancel := context.WithTimeout(context.Background(), checkLimit)
		defer cancel()
		ended := background(func() {
			v := &visit{Context: ctx, t: t, folder: folder}
			body(v)
			v.cleanUp()
		})
		select {
		case err := <-ended:
			if err != nil {
				t.Fatal(err)
			}
		case <-time.After(checkLimit + hangLimit):
			t.Fatal("a call did not return")
		}
	})
}

// members returns the addresses of the cluster under test.
func (v *visit) members() []string {
	if v.addresses == nil && *members != "" {
		v.addresses = strings.Split(*members, ",")
	} else if v.addresses == nil {
		v.addresses = v.embed(3).addresses()
	}
	return v.addresses
}

// skip notes that the claim, or a part of it, cannot be tested.
func (v *visit) skip(reason string) {
	v.t.Logf("skipped, because %s", reason)
}

func (v *visit) atEnd(cleanup func()) {
	v.cleanups = append(v.cleanups, cleanup)
}

func (v *visit) cleanUp() {
	for len(v.cleanups) > 0 {
		last := v.cleanups[len(v.cleanups)-1]
		v.cleanups = v.cleanups[:len(v.cleanups)-1]
		last()
	}
}

// within returns a context that ends after this time.
func (v *visit) within(limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(v, limit)
	v.atEnd(cancel)
	return ctx
}

// eventually repeats the action until it passes, or until the check's time has ended.
func (v *visit) eventually(action func()) {
	for {
		err := <-background(action)
		if err == nil {
			return
		}
		time.Sleep(pollInterval)
		if v.Err() != nil {
			panic(err)
		}
	}
}

// background starts the action. The channel gets nil, or the panic of a failed expectation or of the library.
func background(action func()) <-chan error {
	ended := make(chan error, 1)
	go func() {
		defer func() {
			if cause := recover(); cause != nil {
				ended <- fmt.Errorf("%v", cause)
			}
			close(ended)
		}()
		action()
	}()
	return ended
}

// together runs the action so many times at once.
func together(count int, action func(number int)) {
	var all []<-chan error
	for number := range count {
		all = append(all, background(func() { action(number) }))
	}
	for _, ended := range all {
		succeeds(<-ended)
	}
}

// expect ends the check unless the condition holds. The error names the line of the expectation.
func expect(holds bool, format string, arguments ...any) {
	if holds {
		return
	}
	_, ownFile, _, _ := runtime.Caller(0)
	file, line := ownFile, 0
	for depth := 1; file == ownFile; depth++ {
		_, file, line, _ = runtime.Caller(depth)
	}
	name := file[strings.LastIndex(file, "/")+1:]
	panic(fmt.Sprintf("%.300s (%s:%d)", fmt.Sprintf(format, arguments...), name, line))
}

func succeeds(err error) {
	expect(err == nil, "got the error %q", err)
}

func must[Value any](value Value, err error) Value {
	succeeds(err)
	return value
}

func errorOf[Value any](_ Value, err error) error {
	return err
}

func refuses(err error, what string) {
	expect(err != nil, "%s was accepted", what)
}

func equals[Value any](got, wanted Value) {
	if !reflect.DeepEqual(got, wanted) {
		expect(false, "got %.100s in place of %.100s", fmt.Sprintf("%#v", got), fmt.Sprintf("%#v", wanted))
	}
}
