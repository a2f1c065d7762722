using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>
/// A hash, set or sorted set as its scan command sees it. An element is a row with the name and the value to reply.
/// </summary>
/// <param name="RowPrefix">The prefix of the stored rows that are keyed by an element's name.</param>
/// <param name="Decode">Converts such a row to an element.</param>
/// <param name="IsSmall">
/// Returns whether Redis would use a compact encoding, which it scans in one page regardless of <c>COUNT</c>.
/// </param>
/// <param name="GetAll">Returns the elements of a small collection, in Redis's order.</param>
internal sealed record ScannedCollection(
    StoredCollection Collection,
    ReadOnlyMemory<byte> RowPrefix,
    Func<Row, Row> Decode,
    Func<bool> IsSmall,
    Func<IEnumerable<Row>> GetAll);
