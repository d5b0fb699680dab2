# apiserver stale-check puts this file into MAKEFILES. The word between at signs is filled in.

# Many Makefiles find their own directory through this list.
MAKEFILE_LIST := $(filter-out $(lastword $(MAKEFILE_LIST)),$(MAKEFILE_LIST))

override ENVTEST := @SETUP@
override SETUP_ENVTEST := $(ENVTEST)

# The recipe that would install the real program does nothing. make 3.81 has neither `private` nor `undefine`.
$(eval $(ENVTEST): $(if $(filter undefine,$(.FEATURES)),private) override SHELL := true)
.SILENT: $(ENVTEST)
