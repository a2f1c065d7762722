using System.Collections.Frozen;
using KvStore.Storage;

namespace KvStore.Node.Redis;

/// <summary>All ACL users at one point in the log.</summary>
/// <param name="AdmitsEveryone">Whether the implicit default user is the only one, and has no password.</param>
/// <param name="Rows">The stored rows from which the users were parsed.</param>
internal sealed record UserSnapshot(FrozenDictionary<string, User> ByName, bool AdmitsEveryone, Row[] Rows)
{
    /// <summary>
    /// The <see cref="KeyChangeTracker"/> sequence at which the snapshot was last known to be current.
    /// </summary>
    public long ValidatedSequence;

    /// <summary>Returns the user with the given name, or null if there is none.</summary>
    public User? Find(string name) => ByName.GetValueOrDefault(name);

    /// <summary>Returns whether the given rows have the same contents as <see cref="Rows"/>.</summary>
    public bool HasRows(Row[] rows) => rows.Length == Rows.Length && rows.Zip(Rows).All(static pair =>
        pair.First.Key.Span.SequenceEqual(pair.Second.Key.Span)
        && pair.First.Value.Span.SequenceEqual(pair.Second.Value.Span));
}
