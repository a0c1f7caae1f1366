// Command robustness runs three members under faults, and has etcd's robustness model judge what the clients saw.
// `./dev robustness` builds and runs it; docs/develop/robustness.md is its manual.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/report"
)

// The exit codes.
const (
	exitPassed       = 0
	exitFailed       = 1
	exitUsage        = 2
	exitInconclusive = 3
)

type options struct {
	server, oldServer, plugins, engine, path, control, folder string
	faults                                                    []string
	minutes                                                   float64
	rounds                                                    int
	seed                                                      uint64
	patience                                                  time.Duration
}

func main() {
	var o options
	flag.StringVar(&o.server, "server", "build/release/bin/quorate", "the server to judge: Quorate or etcd")
	flag.StringVar(&o.oldServer, "upgrade-from", "", "an earlier server; some rounds begin with it, and upgrade")
	flag.StringVar(&o.plugins, "plugins", "", "a plugins.toml for all rounds")
	flag.StringVar(&o.engine, "engine", "", "the engine of all rounds, such as lmdb; by default they alternate")
	flag.StringVar(&o.path, "path", "", "the path of all rounds: "+strings.Join(pathNames(), ", "))
	flag.StringVar(&o.control, "control", "", "plant a bug that must be found: "+strings.Join(controls, ", "))
	flag.StringVar(&o.folder, "output", "build/robustness", "where a round that has not passed is kept")
	flag.Float64Var(&o.minutes, "minutes", 5, "begin no round after this time")
	flag.IntVar(&o.rounds, "rounds", 0, "run this many rounds instead")
	flag.Uint64Var(&o.seed, "seed", 1, "the seed of the first round; each further round takes the next")
	flag.DurationVar(&o.patience, "validation-timeout", 2*time.Minute, "after this time, a round is inconclusive")
	faults := flag.String("faults", "", "the faults of all rounds, from "+strings.Join(faultNames(), ","))
	saved := flag.String("validate", "", "judge the kept round in this folder again, and start no server")
	flag.Parse()
	if *faults != "" {
		o.faults = strings.Split(*faults, ",")
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal ends a validation too
	var code int
	var err error
	switch {
	case flag.NArg() > 0:
		err = fmt.Errorf("%q is no option; see -help", flag.Arg(0))
	case *saved != "":
		code, err = validateAgain(*saved, o.patience)
	default:
		code, err = runRounds(ctx, o)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "robustness:", err)
		code = exitUsage
	}
	os.Exit(code)
}

func validateAgain(folder string, patience time.Duration) (int, error) {
	history := filepath.Join(folder, historyFolder)
	detail, err := report.LoadTrafficDetail(history)
	if err != nil {
		return 0, fmt.Errorf("%s has no kept round: %w", folder, err)
	}
	reports, err := report.LoadClientReports(history)
	if err != nil {
		return 0, err
	}
	var trouble error
	if text, err := os.ReadFile(filepath.Join(folder, troubleFile)); err == nil {
		trouble = errors.New(string(text))
	}
	found := weigh(judge(reports, detail.ExpectUniqueRevision, patience, folder), trouble)
	fmt.Println(found)
	codes := map[outcome]int{passed: exitPassed, inconclusive: exitInconclusive, violation: exitFailed,
		brokenOff: exitFailed}
	return codes[found.outcome], nil
}

func runRounds(ctx context.Context, o options) (int, error) {
	planner, err := newPlanner(o)
	if err != nil {
		return 0, err
	}
	fmt.Println("Judging", planner.server)
	counts, total, controlsFound := map[outcome]int{}, 0, 0
	end := time.Now().Add(time.Duration(o.minutes * float64(time.Minute)))
	for ; total == 0 || total < o.rounds || (o.rounds == 0 && time.Now().Before(end)); total++ {
		plan := planner.plan(o.seed + uint64(total))
		fmt.Printf("seed %d: %s\n", plan.seed, plan)
		if err := os.MkdirAll(o.folder, 0o755); err != nil {
			return 0, err
		}
		folder, err := os.MkdirTemp(o.folder, fmt.Sprintf("seed-%d.", plan.seed))
		if err != nil {
			return 0, err
		}
		found := runRound(ctx, plan, folder, o.patience)
		if ctx.Err() != nil {
			return 0, errors.Join(errors.New("interrupted"), os.RemoveAll(folder))
		}
		if found.outcome == notStarted {
			return 0, fmt.Errorf("the cluster has not started: %s\nThe members' logs are in %s", found.detail, folder)
		}
		fmt.Printf("  %s\n", found)
		counts[found.outcome]++
		if found.finds(o.control) {
			controlsFound++
		}
		if found.outcome == passed || found.finds(o.control) {
			if err := os.RemoveAll(folder); err != nil {
				return 0, err
			}
		} else {
			fmt.Printf("  The history, logs and data are in %s. -validate judges it again.\n", folder)
		}
	}
	fmt.Printf("%d rounds: %d passed, %d inconclusive, %d with a violation, %d broken off\n", total, counts[passed],
		counts[inconclusive], counts[violation], counts[brokenOff])
	switch {
	case o.control != "" && controlsFound == total:
		fmt.Println("The control was found in each round, as it must be.")
	case o.control != "":
		fmt.Printf("The control was missed by its validator, %q.\n", controlValidators[o.control])
		return exitFailed, nil
	case counts[violation]+counts[brokenOff] > 0:
		return exitFailed, nil
	case counts[passed] == 0 || counts[inconclusive] > max(1, total/20):
		return exitInconclusive, nil
	}
	return exitPassed, nil
}
