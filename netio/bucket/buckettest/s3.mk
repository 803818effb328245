# The backup tests on real S3 servers; included by the root Makefile.
S3_SERVERS ?= minio garage weed
S3_CACHE   ?= $(or $(XDG_CACHE_HOME),$(HOME)/.cache)

# Each program's conda-forge package. docs/object-storage.md lists the servers' versions.
S3_PACKAGE_minio  := minio-server=2025.01.20.14.49.07
S3_PACKAGE_garage := garage=2.2.0
S3_PACKAGE_weed   := seaweedfs=4.18
S3_PACKAGE_aws    := awscli=2.36.47
s3_prefix = $(abspath $(S3_CACHE))/detcd-$(firstword $(subst =, ,$(S3_PACKAGE_$(1))))

# The tests that call buckettest.Start, except TestChain, which repeats TestRestoreFromBucket.
S3_TESTS ?= ^Test(Contract|Backup_SurvivesBitRot|Bucket_TakesAStore|RestoreFromBucket)

.PHONY: s3-test
s3-test: ## run the backup tests on MinIO, Garage and SeaweedFS (needs micromamba; S3_SERVERS=minio)
	@$(MAKE) --no-print-directory -k $(S3_SERVERS:%=s3-test-%)

s3-test-%: s3-install-% s3-install-aws
	PATH="$(call s3_prefix,aws)/bin:$$PATH" \
	DETCD_S3_SERVER="$(call s3_prefix,$*)/bin/$*" DETCD_RUNBOOKS=all \
		$(GO) test $(VETTED) -count=1 -p 1 -timeout 30m -run '$(S3_TESTS)' \
		./netio/bucket ./cmd/detcdutl ./internal/e2e ./internal/e2e/runbook

s3-install-%:
	$(if $(S3_PACKAGE_$*),,$(error S3_SERVERS takes minio, garage and weed, not $*))
	@test -e "$(call s3_prefix,$*)"/conda-meta/$(subst =,-,$(S3_PACKAGE_$*))-*.json || \
		micromamba create -q -y -p "$(call s3_prefix,$*)" --override-channels -c conda-forge \
		$(S3_PACKAGE_$*)
