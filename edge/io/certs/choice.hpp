#pragma once

// Selects the certificates that HAProxy gets. Keys are matched by content rather than file name, so
// a key can be in the certificate's file or, as with certbot and lego, next to it.

#include <cstdint>
#include <string>
#include <vector>

namespace muster::edge::certs {

struct Source {
  std::string file;  // relative path: "www.pem", "www.example.org/fullchain.pem"
  std::string bytes;
};

struct Served {
  std::string file;
  std::string pem;                 // certificate, chain and key, as HAProxy reads them
  std::vector<std::string> hosts;  // sorted, including wildcards
  std::int64_t begins = 0;         // Unix time
  std::int64_t ends = 0;
  int key_kind = 0;  // EVP_PKEY base ID
  /// The certificate is in the crt-list. False if another one covers its hosts and expires later.
  bool listed = true;
};

struct Refused {
  std::string file;
  std::string why;  // shown after the file name
};

struct Choice {
  std::vector<Served> served;  // by file
  std::vector<Refused> refused;
};

/// `now`: Unix time.
Choice choose(const std::vector<Source>& sources, std::int64_t now);

/// Sorts by file, and decides which are listed.
void arrange(Choice& choice);

/// Generates a self-signed certificate for no host, for use while there is no other certificate.
std::string make_placeholder_certificate();

}  // namespace muster::edge::certs
