#include "lb/io/bpf/kernel.hpp"

#include <array>
#include <bpf/bpf.h>
#include <bpf/libbpf.h>
#include <cerrno>
#include <cstdarg>
#include <cstdio>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <map>
#include <memory>
#include <string_view>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hash.hpp"
#include "lb/bpf/layout.h"
#include "lb/io/bpf/object.hpp"
#include "lb/io/bpf/pins.hpp"

namespace muster::lb::bpf {
namespace {

constexpr std::array kMaps{"vips", "slots", "dialled", "flows", "used"};
constexpr std::array kPrograms{"connect4", "connect6", "sendmsg4",     "sendmsg6",     "recvmsg4",
                               "recvmsg6", "watch",    "getpeername4", "getpeername6", "release"};
/// Of what libbpf and the verifier say, the end is what matters.
constexpr std::size_t kMaxWords = 500;

struct CloseObject {
  void operator()(bpf_object* object) const { bpf_object__close(object); }
};
using Object = std::unique_ptr<bpf_object, CloseObject>;

struct DestroyLink {
  void operator()(bpf_link* link) const { bpf_link__destroy(link); }
};
using Link = std::unique_ptr<bpf_link, DestroyLink>;

thread_local std::string last_words;

__attribute__((format(printf, 2, 0))) int keep_words(libbpf_print_level level, const char* format,
                                                     va_list arguments) {
  if (level == LIBBPF_DEBUG) return 0;
  std::array<char, 4096> line{};
  const int size = std::vsnprintf(line.data(), line.size(), format, arguments);
  last_words += line.data();
  if (last_words.size() > kMaxWords) last_words.erase(0, last_words.size() - kMaxWords);
  return size;
}

/// FNV-1a: two builds of the programs differ in it, and two namespaces.
std::uint64_t fingerprint(std::uint64_t cookie) {
  return fnv1a64(object_bytes(), kFnv64Basis ^ cookie);
}

struct Place {
  std::string folder;  // of the pins
  UniqueFd cgroup;
  std::uint64_t cgroup_id = 0;
  std::uint64_t cookie = 0;
};

std::string words_of(int error) {
  std::string words = std::strerror(error < 0 ? -error : error);
  if (!last_words.empty()) words += ": " + last_words;
  while (!words.empty() && words.back() == '\n') words.pop_back();
  return words;
}

Result<Place> find_place(const std::string& table, const std::string& cgroup, std::string& detail) {
  Place place;
  const auto cookie = namespace_cookie();
  if (!cookie) {
    detail = "this kernel does not support network namespace cookies: " + cookie.error().message();
    return Errc::no_bpf;
  }
  place.cookie = *cookie;
  place.folder = *pin_folder(table);
  if (!has_file_system()) {
    detail = std::string{"no BPF file system is mounted at "} + kFileSystem;
    return Errc::no_bpf_fs;
  }
  const std::string path = cgroup.empty() ? cgroup_root() : cgroup;
  if (path.empty()) {
    detail = "the cgroup2 hierarchy is not mounted, or its root is not visible to this process";
    return Errc::no_cgroup2;
  }
  place.cgroup = UniqueFd{::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  struct stat about {};
  if (!place.cgroup.valid() || ::fstat(place.cgroup.get(), &about) != 0) {
    detail = path + ": " + std::strerror(errno);
    return Errc::no_cgroup2;
  }
  place.cgroup_id = about.st_ino;
  return place;
}

Errc errc_of(int error) {
  return error == -EPERM || error == -EACCES ? Errc::bpf_not_permitted : Errc::no_bpf;
}

/// The maps of earlier programs that describe open sockets. They are invalid if there were none.
struct SocketMaps {
  UniqueFd dialled;
  UniqueFd flows;
};

/// Makes `object` use an earlier map as its map `name`, unless their layouts differ.
void take_over(const UniqueFd& earlier, const char* name, bpf_object* object) {
  bpf_map_info info{};
  std::uint32_t size = sizeof info;
  if (!earlier.valid() || ::bpf_obj_get_info_by_fd(earlier.get(), &info, &size) != 0) return;
  bpf_map* const map = bpf_object__find_map_by_name(object, name);
  const bool same = info.type == bpf_map__type(map) && info.key_size == bpf_map__key_size(map) &&
                    info.value_size == bpf_map__value_size(map);
  if (same) bpf_map__reuse_fd(map, earlier.get());
}

Result<Object> load(std::uint64_t cookie, const SocketMaps& earlier, std::string& detail) {
  last_words.clear();
  libbpf_set_print(keep_words);
  bpf_object_open_opts options{};
  options.sz = sizeof options;
  options.object_name = "muster";
  const auto bytes = object_bytes();
  Object object{bpf_object__open_mem(bytes.data(), bytes.size(), &options)};
  if (!object) {
    detail = "cannot open the BPF programs: " + words_of(errno);
    return Errc::no_bpf;
  }
  bpf_map* map = nullptr;
  bpf_object__for_each_map(map, object.get()) {
    if (!std::string_view{bpf_map__name(map)}.ends_with("rodata")) continue;
    // The programs' one constant: our_namespace.
    if (bpf_map__set_initial_value(map, &cookie, sizeof cookie) != 0) {
      detail = "cannot set the constants of the BPF programs: unexpected layout";
      return Errc::no_bpf;
    }
  }
  take_over(earlier.dialled, "dialled", object.get());
  take_over(earlier.flows, "flows", object.get());
  const int error = bpf_object__load(object.get());
  if (error != 0) {
    detail = "the kernel rejected the BPF programs: " + words_of(error);
    return errc_of(error);
  }
  return object;
}

UniqueFd open_pin(const Place& place, const std::string& name) {
  return UniqueFd{::bpf_obj_get((place.folder + "/" + name).c_str())};
}

bool attached(const Place& place, const std::string& program) {
  const UniqueFd link = open_pin(place, "link-" + program);
  bpf_link_info info{};
  std::uint32_t size = sizeof info;
  // When its cgroup was removed it is there, and of no cgroup.
  return link.valid() && ::bpf_obj_get_info_by_fd(link.get(), &info, &size) == 0 &&
         info.type == BPF_LINK_TYPE_CGROUP && info.cgroup.cgroup_id == place.cgroup_id;
}

/// What an earlier run has left, if it is whole and what we would attach.
std::optional<Maps> adopt(const Place& place) {
  const UniqueFd about = open_pin(place, "about");
  const std::uint32_t zero = 0;
  muster_bpf_about found{};
  if (!about.valid() || ::bpf_map_lookup_elem(about.get(), &zero, &found) != 0) return std::nullopt;
  if (found.fingerprint != fingerprint(place.cookie) || found.cgroup != place.cgroup_id) {
    return std::nullopt;
  }
  for (const char* program : kPrograms) {
    if (!attached(place, program)) return std::nullopt;
  }
  Maps maps{.vips = open_pin(place, "vips"),
            .slots = open_pin(place, "slots"),
            .dialled = open_pin(place, "dialled"),
            .used = open_pin(place, "used")};
  if (!maps.vips.valid() || !maps.slots.valid() || !maps.dialled.valid() || !maps.used.valid()) {
    return std::nullopt;
  }
  return maps;
}

/// The links that attach earlier programs to the same cgroup, by program name.
using EarlierLinks = std::map<std::string_view, UniqueFd>;

EarlierLinks open_earlier_links(const Place& place) {
  EarlierLinks links;
  for (const char* name : kPrograms) {
    if (attached(place, name)) links.emplace(name, open_pin(place, std::string{"link-"} + name));
  }
  return links;
}

/// Attaches a program and pins its link. An earlier link gets the program atomically, so that open
/// sockets see the VIP's address throughout. Returns 0 or a negative errno.
int attach_program(const Place& place, const bpf_program* program, const EarlierLinks& earlier) {
  const std::string name = bpf_program__name(program);
  const std::string path = place.folder + "/link-" + name;
  if (const auto found = earlier.find(name); found != earlier.end()) {
    const int error = ::bpf_link_update(found->second.get(), bpf_program__fd(program), nullptr);
    return error != 0 ? error : ::bpf_obj_pin(found->second.get(), path.c_str());
  }
  const Link link{bpf_program__attach_cgroup(program, place.cgroup.get())};
  return link ? bpf_link__pin(link.get(), path.c_str()) : -errno;
}

/// Pins the maps and attaches the programs. Returns 0 or a negative errno.
int pin_all(const Place& place, bpf_object* object, const EarlierLinks& earlier) {
  const std::string parent = place.folder.substr(0, place.folder.rfind('/'));
  for (const std::string& folder : {parent, place.folder}) {
    if (::mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST) return -errno;
  }
  for (const char* name : kMaps) {
    bpf_map* map = bpf_object__find_map_by_name(object, name);
    if (const int error = bpf_map__pin(map, (place.folder + "/" + name).c_str())) return error;
  }
  for (const char* name : kPrograms) {
    const bpf_program* program = bpf_object__find_program_by_name(object, name);
    if (const int error = attach_program(place, program, earlier)) return error;
  }
  // Last: what has no `about` is half done, and made anew.
  bpf_map* map = bpf_object__find_map_by_name(object, "about");
  const std::uint32_t zero = 0;
  const muster_bpf_about about{.fingerprint = fingerprint(place.cookie), .cgroup = place.cgroup_id};
  if (const int error = bpf_map__update_elem(map, &zero, sizeof zero, &about, sizeof about, 0)) {
    return error;
  }
  return bpf_map__pin(map, (place.folder + "/about").c_str());
}

}  // namespace

Result<Maps> attach(const std::string& table, const std::string& cgroup, std::string& detail) {
  const auto place = find_place(table, cgroup, detail);
  if (!place) return place.error();
  if (auto there = adopt(*place)) return std::move(*there);
  const SocketMaps earlier{.dialled = dialled_before(table), .flows = open_pin(*place, "flows")};
  const EarlierLinks links = open_earlier_links(*place);  // keeps the earlier programs running
  const auto removed = unpin(table);
  if (!removed) {
    detail = place->folder + ": " + removed.error().message();
    return errc_of(-removed.error().value());
  }
  const auto object = load(place->cookie, earlier, detail);
  if (!object) return object.error();
  if (const int error = pin_all(*place, object->get(), links)) {
    detail = "cannot attach the BPF programs to the cgroup and pin them in " + place->folder +
             ": " + words_of(error);
    if (!unpin(table)) detail += "; some pinned objects could not be removed";
    return errc_of(error);
  }
  auto maps = adopt(*place);
  if (!maps) {
    detail = "cannot open the BPF objects pinned in " + place->folder;
    return Errc::no_bpf;
  }
  return std::move(*maps);
}

UniqueFd dialled_before(const std::string& table) {
  const auto folder = pin_folder(table);
  return folder ? UniqueFd{::bpf_obj_get((*folder + "/dialled").c_str())} : UniqueFd{};
}

void detach_programs(const std::string& table) {
  const auto directory = pin_folder(table);
  if (!directory) return;
  std::error_code error;
  for (std::filesystem::directory_iterator entry{*directory, error}, end; !error && entry != end;
       entry.increment(error)) {
    if (!entry->path().filename().string().starts_with("link-")) continue;
    const UniqueFd link{::bpf_obj_get(entry->path().c_str())};
    if (link.valid()) (void)::bpf_link_detach(link.get());
  }
}

Result<void> probe(const std::string& cgroup, std::string& detail) {
  const auto place = find_place("muster", cgroup, detail);
  if (!place) return place.error();
  const auto object = load(place->cookie, {}, detail);
  if (!object) return object.error();
  return {};
}

}  // namespace muster::lb::bpf
