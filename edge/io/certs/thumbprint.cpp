#include "edge/io/certs/thumbprint.hpp"

#include <algorithm>
#include <array>
#include <memory>
#include <openssl/asn1t.h>
#include <openssl/bn.h>
#include <openssl/evp.h>
#include <openssl/sha.h>
#include <span>
#include <vector>

#include <boost/json.hpp>

#include "edge/io/certs/pem.hpp"

namespace muster::edge::certs {
namespace {

namespace json = boost::json;
using Bytes = std::vector<unsigned char>;

std::string base64url(std::span<const unsigned char> bytes) {
  std::string out((bytes.size() + 2) / 3 * 4 + 1, '\0');
  const int size = EVP_EncodeBlock(reinterpret_cast<unsigned char*>(out.data()), bytes.data(),
                                   static_cast<int>(bytes.size()));
  out.resize(static_cast<std::size_t>(size));
  out.resize(out.find_last_not_of('=') + 1);
  std::ranges::replace(out, '+', '-');
  std::ranges::replace(out, '/', '_');
  return out;
}

/// Uses the required members, in the order of RFC 7638.
std::optional<std::string> digest(const json::object& key) {
  const json::value* const type = key.if_contains("kty");
  if (type == nullptr || !type->is_string()) return std::nullopt;
  const std::vector<const char*> names = type->as_string() == "RSA"
                                             ? std::vector{"e", "kty", "n"}
                                             : std::vector{"crv", "kty", "x", "y"};
  json::object required;
  for (const char* const name : names) {
    const json::value* const member = key.if_contains(name);
    if (member == nullptr || !member->is_string()) return std::nullopt;
    required.emplace(name, *member);
  }
  const std::string text = json::serialize(required);
  std::array<unsigned char, SHA256_DIGEST_LENGTH> hash{};
  if (EVP_Digest(text.data(), text.size(), hash.data(), nullptr, EVP_sha256(), nullptr) != 1) {
    return std::nullopt;
  }
  return base64url(hash);
}

Bytes public_part(EVP_PKEY* key) {
  Bytes out(static_cast<std::size_t>(std::max(i2d_PublicKey(key, nullptr), 0)));
  unsigned char* at = out.data();
  if (!out.empty()) i2d_PublicKey(key, &at);
  return out;
}

/// An RSA public key is a sequence of the modulus and the exponent.
std::optional<json::object> rsa_members(const Bytes& der) {
  const unsigned char* at = der.data();
  const std::unique_ptr<ASN1_SEQUENCE_ANY, void (*)(ASN1_SEQUENCE_ANY*)> numbers{
      d2i_ASN1_SEQUENCE_ANY(nullptr, &at, static_cast<long>(der.size())),
      [](ASN1_SEQUENCE_ANY* all) { sk_ASN1_TYPE_pop_free(all, ASN1_TYPE_free); }};
  if (!numbers || sk_ASN1_TYPE_num(numbers.get()) != 2) return std::nullopt;
  json::object out{{"kty", "RSA"}};
  for (const auto& [index, name] : {std::pair{0, "n"}, std::pair{1, "e"}}) {
    const ASN1_TYPE* const number = sk_ASN1_TYPE_value(numbers.get(), index);
    if (number->type != V_ASN1_INTEGER) return std::nullopt;
    const std::unique_ptr<BIGNUM, decltype(&BN_free)> value{
        ASN1_INTEGER_to_BN(number->value.integer, nullptr), BN_free};
    Bytes bytes(static_cast<std::size_t>(BN_num_bytes(value.get())));
    BN_bn2bin(value.get(), bytes.data());
    out.emplace(name, base64url(bytes));
  }
  return out;
}

/// An EC public key is the byte 4, followed by both coordinates.
std::optional<json::object> curve_members(const Bytes& point) {
  if (point.size() % 2 == 0 || point.empty() || point.front() != 4) return std::nullopt;
  const std::size_t half = point.size() / 2;
  const char* const curve = half == 32 ? "P-256" : half == 48 ? "P-384" : "P-521";
  const std::span<const unsigned char> both = std::span{point}.subspan(1);
  return json::object{{"kty", "EC"},
                      {"crv", curve},
                      {"x", base64url(both.first(half))},
                      {"y", base64url(both.last(half))}};
}

}  // namespace

std::optional<std::string> thumbprint_of(std::string_view key_file) {
  boost::system::error_code error;
  const json::value document = json::parse(key_file, error);
  if (!error) return document.is_object() ? digest(document.as_object()) : std::nullopt;
  const Pem pem = read_pem(key_file);
  if (pem.keys.empty()) return std::nullopt;
  EVP_PKEY* const key = pem.keys.front().get();
  const Bytes bytes = public_part(key);
  const auto members =
      EVP_PKEY_base_id(key) == EVP_PKEY_RSA ? rsa_members(bytes) : curve_members(bytes);
  return members ? digest(*members) : std::nullopt;
}

}  // namespace muster::edge::certs
