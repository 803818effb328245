# Reads the output of `make test`. Lists the duration of each phase, what failed, and the tests that
# passed only on a rerun. The variables are failed (0 or 1) and reruns (the Makefile's RERUN).

function note(kind, name) {
	if (!seen[kind, name]++)
		list[kind] = list[kind] sprintf("  %-8s %s\n", kind, name)
}

/^--> [^ ]+ took [0-9]+ s$/ { phases = phases sprintf("  %-16s %3d:%02d\n", $2, $4 / 60, $4 % 60) }

# make[2]: *** [Makefile:80: race] Error 1
/make[^ ]*: \*\*\* \[/ {
	target = $0
	sub(/.*\*\*\* \[/, "", target)
	sub(/\].*/, "", target)
	sub(/.*: /, "", target)
	if (target !~ /^(tests|tests-quick|none-left|phase-.*)$/) # these only run the others
		note("target", target)
}
/^these processes were leaked/ { note("target", "none-left (processes were left running)") }

/^Skipping the / { skipped = skipped $0 "\n" }

# go test
/^FAIL\t/ { note("package", $2) }
/^--- FAIL: / { note("test", $3) }
timeout && /^\t\tTest/ { note("test", $1 " (timed out)"); next }
{ timeout = /^\trunning tests:/ }

# gotestsum lists all failed attempts before its last line.
/^=== FAIL: .*\(re-run / { note("twice", $3 " " $4) }
/^=== FAIL: / {
	test = $3 " " $4
	if (!failures[test]++)
		order[++tests] = test
	if (index($0, "(re-run " reruns ")"))
		final[test] = 1
}
/^DONE [0-9]+ / {
	if ($3 ~ /^runs/) {
		reran = 1
		for (i = 1; i <= tests; i++)
			if (!final[order[i]])
				flaky = flaky "  " order[i] "\n"
	} else {
		for (i = 1; i <= tests; i++)
			note("test", order[i])
	}
	tests = 0
	split("", failures)
	split("", final)
}

# node --test
/^ *✖ .*ms\)$/ { sub(/^ *✖ /, ""); sub(/ \([0-9.]+ms\)$/, ""); note("test", $0) }

END {
	if (phases)
		printf "\nPhases (min:s), two at a time:\n%s", phases
	if (skipped)
		printf "\n%s", skipped
	if (failed)
		printf "\nFAILED:\n%s%s%s%s", list["target"], list["package"], list["test"], list["twice"]
	if (failed && reran)
		print "Some tests were rerun. Those that failed again are listed as \"twice\"."
	if (flaky)
		printf "\nPASSED ONLY ON A RERUN (the first failure is above, and may be a bug):\n%s", flaky
}
