# Checks for the platforms that this machine is not. docs/develop/building.md#other-platforms explains them.
CROSS := target/cross
CROSS_CARGO := PATH="$(CURDIR)/$(DIST_ZIG)/bin:$$PATH" CARGO_TARGET_DIR=$(CROSS) cargo
CROSS_FLAGS := --locked --config .config/cross.toml
ARM := $(CROSS)/aarch64-unknown-linux-gnu/debug/quorate
# A script that runs that binary under qemu.
EMULATED := $(CURDIR)/$(CROSS)/emulated/quorate

.PHONY: check-macos check-arm arm-build arm-demo arm-compat

# The scripts of some dependencies compile C, which would require Apple's SDK. Nothing is linked, so stubs will do.
check-macos: ## Type-check both binaries and the tests for macOS on Apple silicon. Needs rustup.
	.ci/setup build cross
	SDKROOT=/ CC_aarch64_apple_darwin=$(CURDIR)/packaging/cross/cc-stub AR_aarch64_apple_darwin=ar \
	    $(CROSS_CARGO) check $(CROSS_FLAGS) --target aarch64-apple-darwin --workspace --bins --tests --examples --keep-going

# One step after the other, also with `make -j`: emulated nodes need all cores.
check-arm: arm-build ## Build for aarch64 Linux; run the demo and the last release's stored data under qemu. Needs rustup.
	$(MAKE) --old-file arm-build arm-demo
	$(MAKE) --old-file arm-build arm-compat

arm-build: $(DIST_ZIG)/.installed
	.ci/setup build cross deb:qemu-user deb:libc6-arm64-cross
	$(CROSS_CARGO) zigbuild $(CROSS_FLAGS) --target aarch64-unknown-linux-gnu.2.17 --bin quorate
	PATH="$(CURDIR)/$(DIST_ZIG)/bin:$$PATH" packaging/cross/emulate $(ARM) $(EMULATED)

arm-demo: arm-build
	$(EMULATED) dev --consortium --exit

arm-compat: arm-build $(HARNESS)/.installed
	rm -rf $(CROSS)/$(LAST_RELEASE)
	tar -C $(CROSS) -xJf tests/compat/data-$(LAST_RELEASE).tar.xz
	$(HARNESS_PYTHON) -B tests/compat/fixture.py check $(EMULATED) $(CROSS)/$(LAST_RELEASE)
