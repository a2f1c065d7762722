using System.Buffers;
using Google.Protobuf;
using KvStore.Storage;

namespace KvStore.Tests.Storage;

/// <summary>Encodes entries and snapshots for tests that need other ones than a transaction would write.</summary>
internal static class Handmade
{
    /// <summary>Fills in <see cref="Entry.Replaced"/> from the end of a store's log, as a transaction does.</summary>
    public static Entry WithReplaced(this Entry entry, NodeStore store)
    {
        var keys = Enumerable.Range(0, entry.KeyCount).Select(i => entry.GetRow(i).Key).ToList();
        var reads = keys.ConvertAll(key => entry.DeletesAll ? default : store.State.LogTail.Read(key.Span));
        entry.Replaced = ByteString.CopyFrom([.. reads.SelectMany(read => KeySummary.Of(read).Encode())]);
        entry.ReplacedBytes = keys.Zip(reads, (key, read) => key.Length + read.Value?.Length ?? 0L).Sum();
        return entry;
    }

    /// <summary>Returns one of <see cref="SnapshotChunk.RawBlocks"/>, which holds a string.</summary>
    public static ByteString Block(string key, byte[] value, long index = 0, long expiresAtMs = 0)
    {
        var (keyBytes, rowLength) = (Encoding.UTF8.GetBytes(key), StateRow.HeaderBytes + value.Length);
        byte[] prefix = [.. BitConverter.GetBytes(keyBytes.Length), .. keyBytes, .. BitConverter.GetBytes(rowLength)];
        var block = new ArrayBufferWriter<byte>(prefix.Length + rowLength);
        block.Write(new ReadOnlySpan<byte>(prefix));
        new StateRow(keyBytes, index, value, expiresAtMs).Encode(block);
        return UnsafeByteOperations.UnsafeWrap(block.WrittenMemory);
    }
}
