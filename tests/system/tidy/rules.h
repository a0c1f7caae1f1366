// The layout rules of the project, each a pure function of the tree. What they forbid is written down in
// docs/develop/testing.md; the unit tests feed every rule something that breaks it.
#pragma once

#include <vector>

#include "system/tidy/source.h"

namespace quorate::tidy {

using Findings = std::vector<Finding>;

// Layering: who may include what.
Findings check_layering(const Tree& tree);
Findings check_includes_exist(const Tree& tree);
// The order of the folders of the server, the host and the libraries.
Findings check_folders(const Tree& tree);
// The components of replication do not know the classes that assemble or drive them, and have no friends.
// Nor do the parts of the watch hub, and handlers choose no route.
Findings check_components(const Tree& tree);

// Code: what no source of ours says.
Findings check_banned_code(const Tree& tree);
Findings check_core_purity(const Tree& tree);
Findings check_headers(const Tree& tree);

// Text: sizes, blanks, words.
Findings check_sizes(const Tree& tree);
Findings check_blanks(const Tree& tree);
Findings check_words(const Tree& tree);

// Documents, plugins, scripts.
Findings check_links(const Tree& tree);
// Every page below docs/ that a file names exists, and so does every .proto file that a page names.
Findings check_named_files(const Tree& tree);
// docs/README.md links to every page of its sections.
Findings check_index(const Tree& tree);
// Every alert links to a runbook of its own, and every runbook has an alert.
Findings check_runbooks(const Tree& tree);
Findings check_plugins(const Tree& tree);
// docs/develop/plugin-guide.md lists every text of the loader's table of refusals, in its order.
Findings check_refusals(const Tree& tree);
// Runs `bash -n` on every script; `root` is where the tree lies on the disk.
Findings check_scripts(const Tree& tree, const std::string& root);

}  // namespace quorate::tidy
