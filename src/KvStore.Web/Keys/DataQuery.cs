using System.Collections.Immutable;

namespace KvStore.Web.Keys;

/// <summary>What the Data view is to show.</summary>
public sealed record DataQuery(int Database, byte[] Prefix)
{
    /// <summary>The shard whose keys are listed; null without shards. The selected key may be on any.</summary>
    public string? Shard { get; init; }

    /// <summary>The last key of each earlier page of the list.</summary>
    public ImmutableStack<byte[]> KeyCursors { get; init; } = [];

    /// <summary>The selected key, or null.</summary>
    public byte[]? Key { get; init; }

    /// <summary>The cursor of each page of the selected value after the first, up to the current one.</summary>
    public ImmutableStack<string> ValueCursors { get; init; } = [];

    /// <summary>Returns the query for the first page of another value.</summary>
    public DataQuery WithKey(byte[]? key) => this with { Key = key, ValueCursors = [] };
}
