#pragma once

// Selects the certificates that HAProxy gets. Keys are matched by content rather than file name, so
// a key can be in the certificate's file or, as with certbot and lego, next to it.

#include <cstdint>
#include <limits>
#include <string>
#include <vector>

namespace muster::edge::certs {

struct Source {
  std::string file;  // relative path: "www.pem", "www.example.org/fullchain.pem"
  std::string bytes;
};

struct ValidCertificate {
  std::string file;
  std::string pem;                 // certificate, chain and key, as HAProxy reads them
  std::vector<std::string> hosts;  // sorted, including wildcards
  std::int64_t not_before = 0;     // Unix time
  std::int64_t not_after = 0;
  int key_type = 0;  // EVP_PKEY base ID
  bool self_signed = false;
  /// The certificate is in the crt-list. False if other certificates serve all its hosts.
  bool listed = true;
  std::string superseded = {};  // which file serves some or all of its hosts instead, and why
  std::vector<std::string> remaining_hosts = {};  // empty unless it serves only some of its hosts
  std::string verify_error = {};  // empty if the chain verifies against the system's authorities
  /// If it does not verify: the file of a certificate that did, and that it has replaced.
  std::string replaced_file = {};
  std::int64_t replaced_until = 0;  // when that one expires; 0 if it is still among the files
};

struct RejectedFile {
  std::string file;
  std::string reason;  // shown after the file name
};

/// The Unix times from `begin` up to, but excluding, `end`.
struct Period {
  std::int64_t begin = std::numeric_limits<std::int64_t>::min();
  std::int64_t end = std::numeric_limits<std::int64_t>::max();
};

struct Selection {
  std::vector<ValidCertificate> served;  // sorted by file name
  std::vector<RejectedFile> rejected;
  Period stable = {};  // no certificate becomes valid or expires within this period
  std::vector<RejectedFile> unused = {};       // files that are not served, and need no attention
  std::vector<ValidCertificate> expired = {};  // among `rejected`; without `pem`
};

/// Pairs the certificates with their keys, and rejects those that are unusable at the Unix time
/// `now`.
Selection select_certificates(const std::vector<Source>& sources, std::int64_t now);

/// Sorts by file name, and decides which certificate serves each host.
void sort_and_deduplicate(Selection& selection);

/// Generates a self-signed certificate for no host, for use while there is no other certificate.
std::string make_placeholder_certificate();

}  // namespace muster::edge::certs
