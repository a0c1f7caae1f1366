// Certificate arrangements, good and bad, and etcd's verdicts on them. Errors throw.
#pragma once

#include "pki.h"

namespace quorate::test {

enum Role : uint8_t {
  kAsClient = 1,   // the chain is presented to a client port that trusts the CA file
  kAsPeer = 2,     // to a peer port, from 127.0.0.1
  kAsServer = 4,   // a server loads the files, and is dialled under `host` with the CA file
  kInLibrary = 8,  // the client library dials; etcdctl's verdict is that of kAsServer
  kEverywhere = 15,
};

struct Arrangement {
  std::string name;
  std::string chain_pem, key_pem;            // in plain form
  std::string ca_file, cert_file, key_file;  // contents
  std::string host = "127.0.0.1";
  bool is_tls12 = false;
  // The roles in which our verdict is the opposite of etcd's. docs/reference/compatibility.md must say why.
  int differences = 0;

  TlsClientOptions client() const { return {.cert_pem = chain_pem, .key_pem = key_pem, .alpn = ""}; }
  // Writes `path`.ca, `path`.crt and `path`.key.
  void write(const std::string& path) const;
};

// With new keys and current dates.
std::vector<Arrangement> make_arrangements();

constexpr char kVerdictsFile[] = QUORATE_SOURCE_DIR "/tests/plugins/tls/testdata/verdicts.txt";

// etcd's recorded verdict, or its opposite for a documented difference.
bool is_accepted(const Arrangement& arrangement, Role role);

}  // namespace quorate::test
