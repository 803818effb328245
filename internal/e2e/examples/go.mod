// The manual's Go programs, in a module of their own, as users have them. The tests in
// embed/page_test.go and sim/detcdtest/module_test.go compare them with the manual, and run them.
// The latter resolves the dependencies in a copy, so that this file need not follow detcd's.
module example.com/app

go 1.26.0

require github.com/detcd/detcd v0.0.0

replace github.com/detcd/detcd => ../../..
