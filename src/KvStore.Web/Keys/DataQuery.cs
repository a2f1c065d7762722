using System.Collections.Immutable;
using Microsoft.AspNetCore.WebUtilities;

namespace KvStore.Web.Keys;

/// <summary>What the Data view is to show.</summary>
public sealed record DataQuery(int Database, byte[] Prefix)
{
    private const int MaxDatabase = 15;
    private const int MaxUrlValue = 2_000;

    /// <summary>The shard whose keys are listed; null without shards. The selected key may be on any.</summary>
    public string? Shard { get; init; }

    /// <summary>The search index that finds the keys, in place of the prefix; or null.</summary>
    public byte[]? Index { get; init; }

    /// <summary>The query for that index.</summary>
    public string Search { get; init; } = "*";

    /// <summary>The last key of each earlier page of the list.</summary>
    public ImmutableStack<byte[]> KeyCursors { get; init; } = [];

    /// <summary>The selected key, or null.</summary>
    public byte[]? Key { get; init; }

    /// <summary>The cursor of each page of the selected value after the first, up to the current one.</summary>
    public ImmutableStack<string> ValueCursors { get; init; } = [];

    /// <summary>Reads the parameters of a URL from <see cref="ToUrl"/>.</summary>
    public static DataQuery FromUrl(string url)
    {
        var parameters = QueryHelpers.ParseQuery(new Uri(url).Query);
        var database = byte.TryParse(Get("db"), CultureInfo.InvariantCulture, out var db) && db <= MaxDatabase ? db : 0;
        return new DataQuery(database, GetBytes("prefix") ?? [])
        {
            Shard = Get("shard"),
            Index = GetBytes("index"),
            Search = Get("query") ?? "*",
            Key = GetBytes("key"),
        };

        string? Get(string name) => parameters.GetValueOrDefault(name).FirstOrDefault();

        byte[]? GetBytes(string name) => Get(name) is { } text ? ByteText.Parse(text) : null;
    }

    /// <summary>Returns a relative URL with all but the page numbers. A server refuses a very long one.</summary>
    public string ToUrl()
    {
        KeyValuePair<string, string?>[] parameters =
        [
            new("shard", Shard),
            new("db", Database == 0 ? null : $"{Database}"),
            new("prefix", Prefix is [] ? null : ByteText.Format(Prefix)),
            new("index", Index is null || !Fits(Search) ? null : ByteText.Format(Index)),
            new("query", Index is null ? null : Search),
            new("key", Key is null ? null : ByteText.Format(Key)),
        ];
        return QueryHelpers.AddQueryString("data", parameters.Where(parameter => Fits(parameter.Value)));

        static bool Fits(string? value) => Uri.EscapeDataString(value ?? "").Length <= MaxUrlValue;
    }

    /// <summary>Returns whether another query lists the same page of keys.</summary>
    public bool HasSameList(DataQuery other) =>
        (Shard, Database, Search, Index is null) == (other.Shard, other.Database, other.Search, other.Index is null)
        && Prefix.AsSpan().SequenceEqual(other.Prefix)
        && Index.AsSpan().SequenceEqual(other.Index)
        && KeyCursors.SequenceEqual(other.KeyCursors);

    /// <summary>Returns whether another query selects the same key.</summary>
    public bool HasSameKey(DataQuery other) => Selects(other.Database, other.Key);

    /// <summary>Returns whether a key is the selected one.</summary>
    public bool Selects(int database, byte[]? key) =>
        Key is not null && key is not null && Database == database && Key.AsSpan().SequenceEqual(key);

    /// <summary>Returns the query for the first page of another value.</summary>
    public DataQuery WithKey(byte[]? key) => this with { Key = key, ValueCursors = [] };
}
