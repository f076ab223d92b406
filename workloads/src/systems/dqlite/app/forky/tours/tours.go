// Package tours uses go-dqlite's public interface as a product would, and compares each answer with the documented one.
//
// A tour is a list of checks about one subject. It runs in a process of its own, on a node of the cluster under test.
// A check that only needs a database uses that cluster. A check that changes members or settings embeds further
// dqlite nodes in the tour's process, on loopback.
//
// The package must compile with go-dqlite 3.0.0, because users test checkouts of that age.
package tours

import (
	"context"
	"errors"
	"fmt"
	"os"
	"reflect"
	"runtime"
	"strings"
	"time"
)

const (
	// A check takes a second or two on an idle machine.
	checkLimit = 20 * time.Second
	// A call that honours its context ends within this time after the limit.
	hangLimit    = 2 * time.Second
	pollInterval = 20 * time.Millisecond
)

type check struct {
	// claim says what a correct library does.
	claim string
	run   func(*visit)
}

var tours = map[string][]check{
	"tour-values":      valueChecks,
	"tour-statements":  statementChecks,
	"tour-connections": connectionChecks,
	"tour-members":     memberChecks,
	"tour-roles":       roleChecks,
	"tour-transports":  transportChecks,
	"tour-options":     optionChecks,
	"tour-storage":     storageChecks,
	"tour-contention":  contentionChecks,
	"tour-wire":        wireChecks,
	"tour-leaks":       leakChecks,
	"tour-native":      nativeChecks,
}

// Make runs the checks of a tour, up to the first that fails. It prints the evidence.
// The members are the addresses of the cluster under test.
func Make(name string, members []string) error {
	checks, isKnown := tours[name]
	if !isKnown {
		return fmt.Errorf("there is no tour %q", name)
	}
	for _, check := range checks {
		if err := check.judge(members); err != nil {
			return fmt.Errorf("expected that %s: %w", check.claim, err)
		}
	}
	fmt.Printf("checks without a failure: %d\n", len(checks))
	return nil
}

// A visit is one execution of a check. Its context ends with the check's time.
type visit struct {
	context.Context
	members  []string
	folder   string
	cleanups []func()
}

// judge cleans up only after a success, because closing a damaged node can hang. The process ends after a failure.
func (c check) judge(members []string) error {
	folder, err := os.MkdirTemp("", "tour")
	if err != nil {
		return err
	}
	defer os.RemoveAll(folder)
	ctx, cancel := context.WithTimeout(context.Background(), checkLimit)
	defer cancel()
	ended := background(func() {
		v := &visit{Context: ctx, members: members, folder: folder}
		c.run(v)
		v.cleanUp()
	})
	select {
	case err := <-ended:
		return err
	case <-time.After(checkLimit + hangLimit):
		return errors.New("a call did not return")
	}
}

// skip notes in the tour's evidence that the check cannot be made.
func (v *visit) skip(reason string) {
	fmt.Printf("a check was skipped, because %s\n", reason)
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
