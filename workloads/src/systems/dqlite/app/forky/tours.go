//go:build !minimal

package main

import "dqlite-app/tours"

func init() {
	makeTour = tours.Make
}
