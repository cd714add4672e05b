#include "edge/io/certs/fields.hpp"

#include <algorithm>
#include <ctime>
#include <fmt/chrono.h>
#include <memory>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <set>

#include "base/text.hpp"

namespace muster::edge::certs {
namespace {

std::string lower_text(const ASN1_STRING* string) {
  const auto* const bytes = reinterpret_cast<const char*>(ASN1_STRING_get0_data(string));
  return ascii_lower(std::string_view{bytes, static_cast<std::size_t>(ASN1_STRING_length(string))});
}

}  // namespace

std::vector<std::string> hosts_of(const X509* certificate) {
  std::set<std::string> hosts;
  const std::unique_ptr<GENERAL_NAMES, decltype(&GENERAL_NAMES_free)> names{
      static_cast<GENERAL_NAMES*>(
          X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)),
      GENERAL_NAMES_free};
  for (int i = 0; i < sk_GENERAL_NAME_num(names.get()); ++i) {
    const GENERAL_NAME* const name = sk_GENERAL_NAME_value(names.get(), i);
    if (name->type == GEN_DNS) hosts.insert(lower_text(name->d.dNSName));
  }
  const X509_NAME* const subject = X509_get_subject_name(certificate);
  for (int at = -1; (at = X509_NAME_get_index_by_NID(subject, NID_commonName, at)) >= 0;) {
    hosts.insert(lower_text(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at))));
  }
  return {hosts.begin(), hosts.end()};
}

bool covers_host(const std::vector<std::string>& hosts, const std::string& host) {
  const std::string wildcard = '*' + host.substr(std::min(host.find('.'), host.size()));
  return std::ranges::binary_search(hosts, host) || std::ranges::binary_search(hosts, wildcard);
}

std::int64_t unix_time(const ASN1_TIME* time) {
  std::tm fields{};
  return ASN1_TIME_to_tm(time, &fields) == 1 ? timegm(&fields) : 0;
}

std::string format_date(std::int64_t unix_time) {
  return fmt::format("{:%F}", fmt::gmtime(std::time_t{unix_time}));
}

std::string pem_text(X509* certificate, const std::vector<X509*>& chain, EVP_PKEY* key) {
  const std::unique_ptr<BIO, decltype(&BIO_free)> out{BIO_new(BIO_s_mem()), BIO_free};
  PEM_write_bio_X509(out.get(), certificate);
  for (X509* const next : chain) PEM_write_bio_X509(out.get(), next);
  PEM_write_bio_PrivateKey(out.get(), key, nullptr, nullptr, 0, nullptr, nullptr);
  char* bytes = nullptr;
  const long size = BIO_get_mem_data(out.get(), &bytes);
  return {bytes, static_cast<std::size_t>(size)};
}

}  // namespace muster::edge::certs
