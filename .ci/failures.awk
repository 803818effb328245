# Reads the output of a failed `make test`, and lists what failed.

function note(kind, name) {
	if (!seen[kind, name]++)
		list[kind] = list[kind] sprintf("  %-8s %s\n", kind, name)
}

# make[2]: *** [Makefile:80: race] Error 1
/make[^ ]*: \*\*\* \[/ {
	target = $0
	sub(/.*\*\*\* \[/, "", target)
	sub(/\].*/, "", target)
	sub(/.*: /, "", target)
	if (target != "tests" && target != "none-left") # these only run the others
		note("target", target)
}
/^these processes were leaked/ { note("target", "none-left (processes were left running)") }

# go test
/^FAIL\t/ { note("package", $2) }
/^--- FAIL: / { note("test", $3) }
timeout && /^\t\tTest/ { note("test", $1 " (timed out)"); next }
{ timeout = /^\trunning tests:/ }

# gotestsum
/^=== FAIL: .*\(re-run / { note("twice", $3 " " $4) }
/^DONE [0-9]+ runs/ { reran = 1 }

# node --test
/^ *✖ .*ms\)$/ { sub(/^ *✖ /, ""); sub(/ \([0-9.]+ms\)$/, ""); note("test", $0) }

END {
	printf "\nFAILED:\n%s%s%s%s", list["target"], list["package"], list["test"], list["twice"]
	if (reran)
		print "Some tests were rerun. Those that failed again are listed as \"twice\"."
}
