namespace KvStore.Search;

/// <summary>Builds and reads the part of a posting's name that precedes the key. See <see cref="Section"/>.</summary>
internal static class PostingName
{
    /// <summary>The length of a section, a field and a number.</summary>
    public const int NumberBytes = 2 + sizeof(ulong);

    // Bytes 0 and 1 are written as this byte and their successor, which keeps the order of the terms.
    private const byte Escape = 1;

    public static byte[] Of(Section section) => [(byte)section];

    public static byte[] Of(Section section, Field field) => [(byte)section, (byte)field.Number];

    public static byte[] WithNumber(ReadOnlySpan<byte> head, ulong sortable)
    {
        var name = new byte[head.Length + sizeof(ulong)];
        head.CopyTo(name);
        BinaryPrimitives.WriteUInt64BigEndian(name.AsSpan(head.Length), sortable);
        return name;
    }

    public static byte[] WithTerm(ReadOnlySpan<byte> head, ReadOnlySpan<byte> term) =>
        [.. head, .. EscapeTerm(term), 0];

    /// <summary>Turns a tag's name into what precedes the number in <see cref="Section.TagsByNumber"/>.</summary>
    public static byte[] ByNumber(ReadOnlySpan<byte> tagName) => [(byte)Section.TagsByNumber, .. tagName[1..]];

    /// <summary>Returns what the names of all terms with a prefix start with.</summary>
    public static byte[] WithTermPrefix(ReadOnlySpan<byte> head, ReadOnlySpan<byte> prefix) =>
        [.. head, .. EscapeTerm(prefix)];

    /// <summary>Returns where the key starts in a name that has a term after its head.</summary>
    public static int MeasureWithTerm(ReadOnlySpan<byte> name, int headBytes) =>
        headBytes + name[headBytes..].IndexOf((byte)0) + 1;

    public static ReadOnlySpan<byte> ReadTerm(ReadOnlySpan<byte> name, int headBytes)
    {
        var escaped = name[headBytes..(MeasureWithTerm(name, headBytes) - 1)];
        if (!escaped.Contains(Escape))
        {
            return escaped;
        }

        var term = new List<byte>(escaped.Length);
        for (var i = 0; i < escaped.Length; i++)
        {
            term.Add(escaped[i] == Escape ? (byte)(escaped[++i] - 1) : escaped[i]);
        }

        return term.ToArray();
    }

    private static ReadOnlySpan<byte> EscapeTerm(ReadOnlySpan<byte> term)
    {
        if (!term.ContainsAny((byte)0, Escape))
        {
            return term;
        }

        var escaped = new List<byte>(term.Length + 1);
        foreach (var next in term)
        {
            escaped.AddRange(next <= Escape ? [Escape, (byte)(next + 1)] : [next]);
        }

        return escaped.ToArray();
    }
}
