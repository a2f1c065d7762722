using System.IO.Hashing;
using KvStore.Resp;
using KvStore.Storage;
using KvStore.Storage.Transactions;
using KvStore.Storage.Types;

namespace KvStore.Node.Redis.Commands.Keys;

/// <summary>The <c>DUMP</c> format of release 1.0 and earlier, which <c>RESTORE</c> still accepts.</summary>
/// <remarks>
/// A payload is a <see cref="SnapshotChunk"/> with the key's own row followed by its element rows, then a version byte,
/// then the 64-bit XXH3 hash of everything before it.
/// </remarks>
internal static class LegacyDumpPayload
{
    private const byte Version = 1;
    private const int HashBytes = sizeof(ulong);
    private const int TrailerBytes = sizeof(byte) + HashBytes;

    /// <summary>Whether a payload has this format's version byte and a correct hash.</summary>
    public static bool Matches(ReadOnlySpan<byte> payload) =>
        payload.Length >= TrailerBytes
        && payload[^TrailerBytes] == Version
        && XxHash3.Hash(payload[..^HashBytes]).AsSpan().SequenceEqual(payload[^HashBytes..]);

    /// <summary>Replaces a key's value with the contents of a payload that <see cref="Matches"/> accepted.</summary>
    /// <param name="expiresAtMs">The expiry in Unix milliseconds, or 0 for none.</param>
    public static void Restore(Transaction txn, ReadOnlyMemory<byte> key, ReadOnlySpan<byte> payload, long expiresAtMs)
    {
        var rows = SnapshotChunk.Parser.ParseFrom(payload[..^TrailerBytes]).Rows;
        var keyRow = rows[0];
        if (keyRow.Type == DataType.String)
        {
            txn.Put(key, keyRow.Value.Memory, expiresAtMs);
            return;
        }

        // No release that wrote this format had later types, so such a payload is forged.
        CommandException.ThrowIf(keyRow.Type > DataType.Stream, "ERR Bad data format");

        // Dumped metadata has no IDs, so merging it keeps the new ID. With IDs, it would refer to the rows of others.
        var metadata = CollectionMetadata.Parser.ParseFrom(keyRow.Value);
        CommandException.ThrowIf(!metadata.Id.IsEmpty || !metadata.ExpiryIndexId.IsEmpty, "ERR Bad data format");
        CommandException.ThrowIf(metadata.NextFieldExpiryMs != 0 || metadata.LastSequence != 0, "ERR Bad data format");
        var collection = StoredCollection.Create(txn, key, keyRow.Type, expiresAtMs);
        collection.Metadata.MergeFrom(metadata);
        collection.MarkModified();
        foreach (var row in rows.Skip(1))
        {
            collection.PutRow(row.Key.Memory, row.Value.Memory);
        }

        collection.Save();
    }
}
