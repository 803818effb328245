package detcd_test

import (
	"flag"
	"fmt"
	"os/exec"
	"testing"

	"github.com/detcd/detcd/mark/suite"
)

var recordAPI = flag.Bool("record-api", false, "record new exported names and make targets")

// Every released Go name and make target must keep working. See cmd/internal/apicheck.
func TestAPI_IsCompatible(t *testing.T) {
	suite.DependOnSources(t)
	check := exec.Command("go", "run", "./cmd/internal/apicheck", fmt.Sprint("-record=", *recordAPI))
	if out, err := check.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
