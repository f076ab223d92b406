package tours

import "testing"

func TestLeaks(t *testing.T) {
	run(t, "requests leave no memory of dqlite behind", requestsLeakNothing)
}
