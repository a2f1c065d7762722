using KvStore.Storage;

namespace KvStore.Rdb;

/// <summary>
/// How one <see cref="ValueKind"/> leaves and enters the store as a whole: through <c>DUMP</c> and <c>RESTORE</c>, in
/// an export, and as commands for a server that cannot restore it. <see cref="RdbValue.Read"/> parses the encodings.
/// </summary>
public abstract class RdbForm
{
    private static readonly StringForm String = new();
    private static readonly HashForm Hash = new();
    private static readonly ListForm List = new();
    private static readonly SetForm Set = new();
    private static readonly SortedSetForm SortedSet = new();
    private static readonly StreamForm Stream = new();
    private static readonly JsonForm Json = new();

    /// <summary>The command that adds elements to a key.</summary>
    public abstract string AddCommand { get; }

    /// <summary>The command that returns <see cref="GetLength"/>; null if there is none.</summary>
    public abstract string? LengthCommand { get; }

    /// <summary>Whether two values differ if only the order of their elements does.</summary>
    public virtual bool IsOrdered => true;

    /// <summary>Whether a value can have <see cref="ValueSource.Features"/>.</summary>
    internal virtual bool HasFeatures => false;

    /// <summary>Returns the form of a kind.</summary>
    public static RdbForm Of(ValueKind kind) => kind switch
    {
        StringKind => String,
        HashKind => Hash,
        ListKind => List,
        SetKind => Set,
        SortedSetKind => SortedSet,
        StreamKind => Stream,
        JsonKind => Json,
    };

    /// <summary>Reads a key's whole value into memory, or returns null if the key does not exist.</summary>
    public static RdbValue? Dump(Transaction txn, ReadOnlyMemory<byte> key) =>
        txn.Use(key.Span) is { Value: not null } row ? Of(row.Kind).Dump(txn, key, row) : null;

    /// <summary>Stores a value under a key, replacing whatever the key held.</summary>
    /// <param name="expiresAtMs">The key's expiry in cluster time, or 0 for no TTL.</param>
    public abstract void Restore(Transaction txn, ReadOnlyMemory<byte> key, RdbValue value, long expiresAtMs);

    /// <summary>Returns the arguments of the <see cref="AddCommand"/> for one element.</summary>
    public virtual ReadOnlyMemory<byte>[] GetAddArguments(in RdbElement element) => [element.Name];

    /// <summary>Returns the bytes of a string, or the number of a collection's elements.</summary>
    public virtual long GetLength(RdbValue value) => value.Elements.Count;

    /// <summary>Prepares a value in memory for <see cref="Write"/>.</summary>
    internal virtual ValueSource Describe(RdbValue value) => new(this, value.Elements.Count, value.Elements);

    /// <summary>Prepares one of a view's <see cref="StateView.Rows"/> for <see cref="Write"/>.</summary>
    internal abstract ValueSource Describe(StateView view, StateRow row);

    /// <summary>Returns the plainest <see cref="RdbType"/> that holds a value in a format.</summary>
    internal abstract byte GetEncoding(ValueSource value, RdbFormat format);

    /// <summary>Writes a value, and returns the number of elements that it has had.</summary>
    /// <param name="type">The result of <see cref="GetEncoding"/>, which is not written.</param>
    internal abstract long Write(RdbWriter output, byte type, ValueSource value);

    private protected abstract RdbValue Dump(Transaction txn, ReadOnlyMemory<byte> key, ReadResult row);
}
