using System.Collections.Frozen;
using KvStore.Storage;

namespace KvStore.Node.Redis.Acl;

/// <summary>All ACL users at one point in the log.</summary>
/// <param name="HasStoredUsers">Whether any user is stored. If not, only the implicit default user exists.</param>
/// <param name="ChangedAt">The position of the write that last changed a user.</param>
internal sealed record UserSnapshot(FrozenDictionary<string, User> ByName, bool HasStoredUsers, LogPosition ChangedAt)
{
    /// <summary>
    /// The <see cref="KeyChangeTracker"/> sequence at which the snapshot was last known to be current.
    /// </summary>
    public long ValidatedSequence;

    /// <summary>Returns the user with the given name, or null if there is none.</summary>
    public User? Find(string name) => ByName.GetValueOrDefault(name);
}
