// Renews certificates and changes CAs, and prints the steps. Errors are thrown as Failure.
#pragma once

#include "tools/ctl/setup/directory.h"

namespace quorate::ctl::setup {

void renew(Directory& directory, const std::vector<Holder*>& holders);

// `stage_name` is trust, issue or retire. Each may be repeated, and none skipped.
// `only` is client, peer or empty.
void change_ca(Directory& directory, const std::string& stage_name, const std::string& only);

}  // namespace quorate::ctl::setup
