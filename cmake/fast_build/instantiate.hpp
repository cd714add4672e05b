#pragma once
// Functions that use the common members of their template arguments. A precompiled header calls
// them to instantiate those members once, so that its units need not. They never run.

#include <algorithm>
#include <concepts>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

namespace muster::fast_build {

template <class T>
void use_value(T& value) {
  T copy = value;
  T moved = std::move(copy);
  moved = value;
  value = std::move(moved);
  if constexpr (std::default_initializable<T>) value = T{};
}

template <class Container>
void use_container(Container& all) {
  use_value(all);
  for (auto& element : all) (void)element;
  for (const auto& element : std::as_const(all)) (void)element;
  if (all.empty() || all.size() == 1) all.clear();
  all.erase(all.begin());
}

template <class T>
void use_optional(T& value) {
  std::optional<T> maybe = value;
  use_value(maybe);
  if (maybe && maybe.has_value()) value = *maybe;
  if (std::as_const(maybe).operator->()) value = *std::as_const(maybe);
  value = maybe.value_or(value);
  maybe = value;
  maybe = T{value};
  maybe = std::nullopt;
  maybe.reset();
  (void)std::optional<T>{std::nullopt};
  (void)std::optional<T>{T{value}};
  (void)std::optional<T>{std::as_const(value)};
}

template <class T>
void use_vector(T& value) {
  std::vector<T> all{value};
  use_container(all);
  all.reserve(1);
  all.push_back(value);
  all.push_back(T{value});
  all.insert(all.end(), std::as_const(all).begin(), std::as_const(all).end());
  all.insert(all.end(), all.begin(), all.end());
  all.erase(all.begin(), all.end());
  all[0] = std::as_const(all)[0];
  all.front() = std::as_const(all).front();
  all.back() = std::as_const(all).back();
}

template <class Tree, class Key>
void use_tree(Tree& all, const Key& key) {
  use_container(all);
  if (all.contains(key) || all.find(key) == all.end()) all.erase(key);
  if (std::as_const(all).find(key) == std::as_const(all).end() || all == all) all.clear();
}

template <class T>
void use_set(T& value) {
  std::set<T> all{value};
  use_tree(all, value);
  all.insert(std::as_const(value));
  all.insert(T{value});
  all.insert(all.begin(), all.end());
}

template <class Key, class Value>
void use_map(Key& key, Value& value) {
  std::map<Key, Value> all{{key, value}};
  use_tree(all, key);
  all[key] = std::as_const(all).at(key);
  all[Key{key}] = value;
}

template <class T>
void use_shared(T& value) {
  auto shared = std::make_shared<const T>(std::move(value));
  use_value(shared);
  if (shared && shared != nullptr && shared.operator->()) value = *shared;
}

template <class... T>
void use_values(T&... values) {
  (use_value(values), ...);
}

/// Uses each type alone, in an optional and in a vector.
template <class... T>
void use_elements(T&... values) {
  ((use_value(values), use_optional(values), use_vector(values)), ...);
}

/// Also uses each type in a set, and compares it.
template <class... T>
void use_keys(T&... values) {
  use_elements(values...);
  (use_set(values), ...);
  ((void)(std::vector<T>{} == std::vector<T>{} && std::optional<T>{} == std::optional<T>{}), ...);
}

}  // namespace muster::fast_build
