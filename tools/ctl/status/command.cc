#include "tools/ctl/status/command.h"

#include <algorithm>
#include <ctime>

#include "tools/ctl/status/output.h"
#include "tools/ctl/status/survey.h"

namespace quorate::ctl::status {

int run(const Arguments& arguments) {
  const Context context(arguments);
  const Cluster cluster = survey(context).cluster;
  const std::vector<Finding> findings = find_problems(cluster, std::time(nullptr));
  Printer::Forms forms;
  forms.simple = forms.table = [&] { return to_text(cluster, findings); };
  forms.json = [&] { return to_json(cluster, findings); };
  context.printer().show(forms);
  return std::ranges::any_of(findings, &Finding::is_error) ? kError : 0;
}

}  // namespace quorate::ctl::status
