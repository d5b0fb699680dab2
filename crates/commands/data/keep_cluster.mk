# apiserver adds this file to MAKEFILES. It stops make if an earlier one has set a variable that chooses a cluster.
# The word between at signs is filled in.
$(foreach name,$(filter @PATTERNS@,$(.VARIABLES)),$(if $(filter file override,$(origin $(name))), \
  $(error apiserver: a file of MAKEFILES sets $(name), which may lead to your own cluster. Set it with ?=, or unset MAKEFILES)))
