// Asks a real etcd for its verdicts on certificate arrangements.
#pragma once

#include "support/tls/arrangements.h"

namespace quorate::test {

// Rewrites kVerdictsFile, using QUORATE_ETCD_NEW and the etcdctl beside it. Takes minutes. Errors throw.
void record_verdicts(const std::vector<Arrangement>& arrangements);

}  // namespace quorate::test
