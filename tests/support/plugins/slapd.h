// Debian's slapd on free loopback ports, with a small directory below dc=test. Errors throw.
//
// A user's password is "pw-" and the uid. cn=team holds ann, bob, root and kOddName; cn=admins holds boss;
// cn=root holds eve; the posixGroup cn=unix holds bob. cn=away is a referral.
#pragma once

#include <signal.h>
#include <sys/wait.h>

#include <filesystem>
#include <stdexcept>

#include "support/process.h"
#include "support/tls/pki.h"

namespace quorate::test {

inline constexpr char kOddName[] = "o'b, (x)*+\\=<y>#{dn}\xc3\xa4";
inline constexpr char kTeam[] = "cn=team,ou=groups,dc=test";

struct SlapdSetup {
  CertificateSpec certificate = {.common_name = "directory", .names = "IP:127.0.0.1"};
  bool has_tls = true;
  int newest_tls = 3;             // 1.N
  std::string settings;           // further global lines of slapd.conf
  std::string database_settings;  // lines for the database, before its own access rules
  std::string referral_url;       // where cn=away and ou=away point; empty: to this server
};

class Slapd {
 public:
  explicit Slapd(const SlapdSetup& setup = {}) : has_tls_(setup.has_tls) {
    ca.write(dir / "ca");
    ca.issue(setup.certificate).write(dir / "server");
    std::filesystem::create_directory(dir / "db");
    // bind_anon_dn makes a DN with an empty password a successful, anonymous bind, as in Active Directory.
    std::string config = "allow bind_anon_dn\nmodulepath /usr/lib/ldap\nmoduleload back_mdb\n";
    for (const char* schema : {"core", "cosine", "nis"})
      config.append("include /etc/ldap/schema/").append(schema).append(".schema\n");
    if (has_tls_)
      config += "TLSCACertificateFile " + dir / "ca.crt" + "\nTLSCertificateFile " + dir / "server.crt" +
                "\nTLSCertificateKeyFile " + dir / "server.key" + "\n";
    config += setup.settings +
              "database mdb\ndbnosync\nsuffix dc=test\nrootdn cn=admin,dc=test\nrootpw admin\n" +
              "directory " + dir / "db" + "\n" + setup.database_settings +
              "access to attrs=userPassword by * auth\naccess to * by users read by * auth\n";
    write_text(dir / "slapd.conf", config);
    limit_tls(setup.newest_tls);
    must_run({{"/usr/sbin/slapadd", "-q", "-f", dir / "slapd.conf"},
              {},
              entries(setup.referral_url.empty() ? ldap_url : setup.referral_url)});
    start();
  }

  void start() {
    const std::string log = dir / ("log" + std::to_string(++starts_));
    process_ = std::make_unique<Process>(Command{{"/usr/sbin/slapd", "-d", "stats", "-f", dir / "slapd.conf",
                                                  "-h", has_tls_ ? ldap_url + " " + ldaps_url : ldap_url},
                                                 environment_,
                                                 {}},
                                         log);
    // It listens a moment after it has logged that it starts.
    const Command probe{{find_program("ldapwhoami"), "-x", "-H", ldap_url}, {}, {}};
    if (!wait_until(Millis(60'000), [&] { return !process_->running() || run(probe).code == 0; }) ||
        !process_->running())
      throw std::runtime_error("slapd does not start:\n" + process_->err());
  }
  void stop() { process_->kill(); }
  // The kernel goes on accepting connections, and nothing serves them.
  // On a busy machine, threads go on for a while after the signal, so this waits until all have stopped.
  void freeze() {
    process_->signal(SIGSTOP);
    siginfo_t stopped{};
    if (waitid(P_PID, process_->pid(), &stopped, WSTOPPED | WEXITED | WNOWAIT) != 0)
      throw std::runtime_error("slapd has ended");
  }

  void modify(const std::string& ldif) const {
    must_run({{find_program("ldapmodify"), "-x", "-H", ldap_url, "-D", "cn=admin,dc=test", "-w", "admin"},
              {},
              ldif});
  }
  void remove_user(const std::string& uid) const {
    modify("dn: uid=" + uid + ",ou=people,dc=test\nchangetype: delete\n");
  }

  // How often the log has this text. slapd logs a connection or request before it responds.
  size_t count(const std::string& text) const {
    const std::string log = process_->err();
    size_t found = 0;
    for (size_t at = log.find(text); at != std::string::npos; at = log.find(text, at + 1)) ++found;
    return found;
  }

  const TempDir dir;
  // Of several CAs with one name, OpenSSL tries only the first.
  const Credential ca = Credential::authority(std::filesystem::path(dir.path()).filename());
  const std::string ldap_url = "ldap://127.0.0.1:" + std::to_string(free_port());
  const std::string ldaps_url = "ldaps://127.0.0.1:" + std::to_string(free_port());

 private:
  // slapd has no setting for it. Debian 12 builds it with GnuTLS, Debian 13 with OpenSSL.
  void limit_tls(int newest) {
    if (newest == 3) return;
    write_text(dir / "gnutls.conf", std::string("[overrides]\ndisabled-version = tls1.3\n") +
                                        (newest < 2 ? "disabled-version = tls1.2\n" : ""));
    write_text(dir / "openssl.conf",
               "openssl_conf = a\n[a]\nssl_conf = b\n[b]\nsystem_default = c\n[c]\n"
               "CipherString = DEFAULT:@SECLEVEL=0\nMaxProtocol = TLSv1." +
                   std::to_string(newest) + "\n");
    environment_ = {"GNUTLS_SYSTEM_PRIORITY_FILE=" + dir / "gnutls.conf",
                    "OPENSSL_CONF=" + dir / "openssl.conf"};
  }

  static void must_run(const Command& command) {
    if (const Ended ended = run(command); ended.code != 0)
      throw std::runtime_error(command.argv[0] + ": " + ended.err);
  }

  static std::string entries(const std::string& referral_url) {
    const std::string odd = "o'b\\2c (x)*\\2b\\5c\\3d\\3cy\\3e#{dn}\\c3\\a4";
    std::string ldif = "dn: dc=test\nobjectClass: domain\n\n";
    for (const char* unit : {"people", "groups"})
      ldif.append("dn: ou=").append(unit).append(",dc=test\nobjectClass: organizationalUnit\n\n");
    const auto add_user = [&](const std::string& rdn, const std::string& uid, const std::string& more = "") {
      ldif += "dn: uid=" + rdn +
              ",ou=people,dc=test\nobjectClass: account\nobjectClass: simpleSecurityObject\n" +
              "userPassword: pw-" + uid + "\n" + more + "\n";
    };
    for (const char* uid : {"ann", "bob"}) add_user(uid, uid, "host: shared\n");
    for (const char* uid : {"root", "boss", "eve", "service"}) add_user(uid, uid);
    add_user(odd, "odd");
    const auto add_group = [&](const std::string& name, const std::vector<std::string>& members) {
      ldif += "dn: cn=" + name + ",ou=groups,dc=test\nobjectClass: groupOfNames\n";
      for (const std::string& member : members)
        ldif.append("member: uid=").append(member).append(",ou=people,dc=test\n");
      ldif += "\n";
    };
    add_group("team", {"ann", "bob", "root", odd});
    add_group("admins", {"boss"});
    add_group("root", {"eve"});
    ldif += "dn: cn=unix,ou=groups,dc=test\nobjectClass: posixGroup\ngidNumber: 7\nmemberUid: bob\n\n";
    for (const char* dn : {"cn=away,ou=groups,dc=test", "ou=away,ou=people,dc=test"}) {
      ldif.append("dn: ").append(dn).append("\nobjectClass: referral\nobjectClass: extensibleObject\nref: ");
      ldif.append(referral_url).append("/dc=test\n\n");
    }
    return ldif;
  }

  const bool has_tls_;
  std::vector<std::string> environment_;
  int starts_ = 0;
  std::unique_ptr<Process> process_;
};

}  // namespace quorate::test
