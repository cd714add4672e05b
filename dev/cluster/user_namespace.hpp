#pragma once

#include <sys/types.h>

/// Lets an ordinary user run a cluster, as root of a user namespace. Call these functions before
/// the process starts a thread. They throw std::runtime_error with a message for the user.
namespace muster::dev {

/// Moves the process into a new user namespace, in which its user and group are root.
void enter_new_user_namespace();

/// Joins the user namespace that owns the namespace `descriptor`, unless the process is in it.
void join_user_namespace_of(int descriptor);

/// Permanently changes the user and the group of a root process.
void become_user(uid_t user, gid_t group);

}  // namespace muster::dev
