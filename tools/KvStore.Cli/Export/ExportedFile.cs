using System.Text.Json.Serialization;
using KvStore.Cli.Import;
using KvStore.Cli.Infrastructure;
using KvStore.Rdb;
using KvStore.Storage;

namespace KvStore.Cli.Export;

/// <summary>One file of an export. <c>kvstore export --json</c> serializes this type.</summary>
/// <param name="shard">Null without shards.</param>
internal sealed class ExportedFile(string path, string? shard, ExportHeader header, long keyCount, long sizeBytes)
{
    public string File => path;

    public string? Shard => shard;

    public string? Slots => OwnedSlots?.ToString();

    public long Index => header.Index;

    public long KeyCount => keyCount;

    public string Format => header.Format.Name;

    public long SizeBytes => sizeBytes;

    [JsonIgnore]
    public SlotSet? OwnedSlots => header.Slots;

    /// <summary>What to enter in <c>redis-cli</c> to create the search indexes, which the file lacks.</summary>
    public IReadOnlyList<string> IndexCommands =>
        SearchIndexes.FormatCommands(header.SearchIndexes, static database => database);

    public override string ToString() =>
        $"Exported {KeyCount:N0} {(KeyCount == 1 ? "key" : "keys")}{(shard is null ? "" : $" of {shard}")} at index "
        + $"{Index} to {path} ({ByteSize.Format(sizeBytes)}). It loads in {header.Format.Servers}.";
}
