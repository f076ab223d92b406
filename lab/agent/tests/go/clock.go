// Prints its wall and monotonic clocks in a loop, while other goroutines read them and the collector interrupts those.
package main

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"syscall"
	"time"
	"unsafe"
)

func main() {
	readers, err := strconv.Atoi(os.Args[1])
	if err != nil {
		os.Exit(2)
	}
	// The monotonic part of time.Now counts from the start of the process.
	first, base := bothClocks()
	for i := 0; i < readers; i++ {
		go func() {
			before := time.Now()
			for {
				now := time.Now()
				if now.Sub(before) < 0 {
					os.Exit(3)
				}
				before = now
			}
		}()
	}
	for {
		now, _ := bothClocks()
		fmt.Println(now.UnixNano(), base+int64(now.Sub(first)))
		runtime.GC()
		time.Sleep(5 * time.Millisecond)
	}
}

// Reads Go's and the kernel's clock, again if the thread was preempted between the two.
func bothClocks() (time.Time, int64) {
	for {
		before, now, after := monotonic(), time.Now(), monotonic()
		if after-before < int64(time.Millisecond) {
			return now, after
		}
	}
}

// The kernel's monotonic clock, which package time does not expose.
func monotonic() int64 {
	var now syscall.Timespec
	const clockMonotonic = 1
	_, _, errno := syscall.Syscall(syscall.SYS_CLOCK_GETTIME, clockMonotonic, uintptr(unsafe.Pointer(&now)), 0)
	if errno != 0 {
		os.Exit(4)
	}
	return now.Nano()
}
