// Watches a plugin's output for the secrets that it was given, in every check. All is [thread-safe].
#pragma once

#include "tools/check/suite.h"

namespace quorate::check {

// False for a short text, which may be a word of any message. Such a secret is not watched.
bool is_recognizable(std::string_view secret);

// `what` is a literal for the report: "the password or token". Only the whole secret counts, since a part may
// be a public id.
void add_secret(std::string_view secret, const char* what);
// For one that the checker has made up: three quarters of it count as well.
void add_random_secret(std::string_view secret, const char* what);
// The value of the option `name`, or the contents of the file that the option `name`-file names.
void add_secret_option(const Options& options, std::string_view name);
// The private keys of the PEM files that the options name.
void add_private_keys(const Options& options);
// Before a million requests: from now on no secret is added, which keeps the checker's own memory level, and
// only a sample of the texts is searched.
void prepare_secrets_for_flood();

// Fails the check if `text` has a secret: plain, escaped as in JSON, C or a URL, in hexadecimal, base32 or
// base64, or as decimal bytes. `where` begins the message.
void require_no_secret(std::string_view text, const char* where);
inline void require_no_secret(plugin::ByteView text, const char* where) {
  require_no_secret(std::string_view(text.chars(), text.size), where);
}
// The same for a log line. The last ones are kept for rescreen_log(), which finds a secret that the plugin
// has logged before the checker knew it.
void screen_log_line(const std::string& line);
void rescreen_log();
// The same for the text of a status, which it returns.
inline plugin::Status screened(plugin::Status status) {
  if (status.text_size() != 0)
    require_no_secret(std::string_view(status.text(), status.text_size()), "an error's text");
  return status;
}

}  // namespace quorate::check
