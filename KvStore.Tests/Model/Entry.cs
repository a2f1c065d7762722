namespace KvStore.Tests.Model;

/// <summary>
/// A log entry, which also stands for the log that ends with it. By Log Matching, all logs together form a tree.
/// </summary>
/// <param name="isWrite">Whether the entry is a client's, which leaves the configuration as it is.</param>
internal sealed class Entry(Entry? previous, int term, Configuration config, bool isWrite = false)
{
    public Entry? Previous { get; } = previous;

    public int Term { get; } = term;

    public int Index { get; } = previous is null ? 0 : previous.Index + 1;

    /// <summary>The latest configuration of the log that ends with this entry.</summary>
    public Configuration Config { get; } = config;

    /// <summary>The index of the entry that holds <see cref="Config"/>.</summary>
    public int ConfigIndex => isWrite ? Previous!.ConfigIndex : Index;

    public bool IsAtLeastAsNewAs(Entry other) => Term > other.Term || (Term == other.Term && Index >= other.Index);

    public bool Contains(Entry other) => this == other || (Index > other.Index && Previous!.Contains(other));

    /// <summary>Whether this log has ever listed a later store of a node, which the given one cannot outlive.</summary>
    public bool Supersedes(int node, int store) =>
        Config.Members[node].Store > store || (Previous is not null && Previous.Supersedes(node, store));

    /// <summary>Returns the first entry of this log that lists a store; null if there is none.</summary>
    public Entry? FirstListing(int node, int store) =>
        Previous?.FirstListing(node, store) ?? (Config.Members[node].Store == store ? this : null);

    public override string ToString() => $"entry {Index} of term {Term}";
}
