// Credentials that differ from valid ones in the ways that a wrong comparison overlooks.
#pragma once

#include <random>
#include <string>
#include <vector>

namespace quorate::check::auth {

struct NearMiss {
  std::string what;  // continues "the password" or "the token"
  std::string text;  // never empty
};

// Each has fixed kinds of changes, and `random_count` more at random places. A change that leaves the meaning
// of base64 or hexadecimal text as it is does not count as one.
std::vector<NearMiss> near_passwords(const std::string& password, int random_count, std::mt19937_64& random);
std::vector<NearMiss> near_tokens(const std::string& token, int random_count, std::mt19937_64& random);
// Tokens that have some parts of `token`, and the others of `other`.
void add_splices(const std::string& token, const std::string& other, std::vector<NearMiss>* misses);

// Another byte near the end, where a token has its signature.
std::string with_typing_error(const std::string& text);

}  // namespace quorate::check::auth
