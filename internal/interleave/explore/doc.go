// Package explore runs a scenario under many schedules. A schedule decides, from a seed, which
// goroutine runs next and when time passes.
//
// A scenario runs in a testing/synctest bubble, which detects when every goroutine is at a
// scheduling point (see package interleave), blocked or asleep. The scheduler then runs one
// goroutine up to its next point. Time advances only if no goroutine is runnable, or the schedule
// advances it.
//
// Half of the schedules are random walks. The others use priorities that change at a few points ("A
// Randomized Scheduler with Probabilistic Guarantees of Finding Bugs", Burckhardt and others,
// 2010). Priorities find bugs that need one goroutine to stall for a long time.
//
// A failure prints the schedule, with a line for each goroutine switch, and a replay command. A
// seed gives the same schedule, except that Go picks randomly among the ready cases of a select. So
// the command runs the seed several times.
//
// A panic in a goroutine that the scenario did not start itself ends the process. If one test ran
// alone, the bubble number in the panic is the seed.
//
// Only tests with the build tag detcd_interleave use this package.
package explore
