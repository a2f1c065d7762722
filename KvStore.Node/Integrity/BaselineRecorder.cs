using System.IO.Hashing;
using KvStore.Storage;

namespace KvStore.Node.Integrity;

/// <summary>
/// Adds a <see cref="Baseline"/> to the store's lineage whenever this node has hashed all ranges of a pass. Its digest
/// covers those hashes and their indexes, so stores with the same digest had the same data during that pass. That is
/// how copies of one snapshot become independent witnesses (Rule 21 in docs/replication.md).
/// </summary>
/// <remarks>A node that misses a range, or restarts during a pass, gets no baseline from that pass.</remarks>
internal sealed class BaselineRecorder(NodeStore store)
{
    /// <summary>
    /// The number of passes that a lineage remembers. A node that has missed as many shares only the empty state with
    /// the others. A higher number makes every <see cref="HashResponse"/> longer.
    /// </summary>
    public const int MaxPassCount = 8;

    private HashedRange? _latest; // Null unless the ranges so far cover all keys before it.

    /// <summary>Adds this node's hash of the range that starts at a key.</summary>
    public void Add(byte[] startKey, StateHash hash)
    {
        if (FindDigestBefore(startKey) is not { } digestBefore)
        {
            _latest = null;
            return;
        }

        var input = Encoding.UTF8.GetBytes($"{digestBefore} {hash.Index} {hash.Hash}");
        var digest = Convert.ToHexStringLower(XxHash128.Hash(input));
        _latest = new HashedRange(startKey, hash.NextKey, digestBefore, digest);
        if (hash.NextKey is null)
        {
            // An idle cluster repeats its digest, which must not displace the earlier ones.
            var origin = store.Log.Lineage.Where(baseline => baseline.Digest == "");
            var passes = store.Log.Lineage.Where(baseline => baseline.Digest != "" && baseline.Digest != digest);
            var added = new Baseline { Digest = digest, StoreId = store.StoreId };
            store.Log.SetLineage([.. origin, .. passes.TakeLast(MaxPassCount - 1), added]);
        }
    }

    /// <summary>Forgets the ranges so far, because the state machine is being replaced.</summary>
    public void Reset() => _latest = null;

    // Only the last attempt at a range counts, because nodes that have missed an earlier one must get the same digest.
    private string? FindDigestBefore(ReadOnlySpan<byte> startKey) => _latest switch
    {
        _ when startKey.IsEmpty => "",
        { } repeated when startKey.SequenceEqual(repeated.StartKey) => repeated.DigestBefore,
        { } previous when startKey.SequenceEqual(previous.NextKey) => previous.Digest,
        _ => null,
    };

    private sealed record HashedRange(byte[] StartKey, byte[]? NextKey, string DigestBefore, string Digest);
}
