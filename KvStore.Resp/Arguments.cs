using System.Buffers.Text;

namespace KvStore.Resp;

/// <summary>A request: the name of a command and what it is told.</summary>
/// <param name="bytes">The request as it came.</param>
/// <param name="ranges">Where the arguments stand in it.</param>
internal readonly struct Arguments(ReadOnlyMemory<byte> bytes, (int Start, int Length)[] ranges, int count)
{
    /// <summary>Makes a request of its words.</summary>
    public static Arguments Create(params ReadOnlySpan<ReadOnlyMemory<byte>> words)
    {
        var bytes = new ArrayBufferWriter<byte>();
        var ranges = new (int, int)[words.Length];
        for (var i = 0; i < words.Length; i++)
        {
            ranges[i] = (bytes.WrittenCount, words[i].Length);
            bytes.Write(words[i].Span);
        }

        return new Arguments(bytes.WrittenMemory, ranges, ranges.Length);
    }

    public int Count => count;

    public int ByteCount => bytes.Length;

    /// <summary>The request as it came.</summary>
    public ReadOnlyMemory<byte> Raw => bytes;

    /// <summary>An argument; the first is the command's name.</summary>
    public ReadOnlyMemory<byte> this[int index] => bytes.Slice(ranges[index].Start, ranges[index].Length);

    /// <summary>All behind the command's name.</summary>
    public IEnumerable<ReadOnlyMemory<byte>> Rest => RestOf(this);

    /// <summary>The same in memory of its own, for what outlives the client's packet.</summary>
    public Arguments Copy() => new(bytes.ToArray(), ranges[..count], count);

    /// <summary>The request that begins at an argument.</summary>
    public Arguments Slice(int index) => new(bytes, ranges[index..count], count - index);

    /// <summary>Whether an argument is a word, in capitals or not.</summary>
    public bool Is(int index, ReadOnlySpan<byte> word) => Ascii.EqualsIgnoreCase(this[index].Span, word);

    public string GetString(int index) => Encoding.UTF8.GetString(this[index].Span);

    /// <exception cref="CommandException">It is no whole number, or too small.</exception>
    public long GetInteger(int index, string error = CommandException.NotAnInteger, long min = long.MinValue) =>
        ParseInteger(this[index].Span, error) is var number && number >= min
            ? number
            : throw new CommandException(error);

    /// <summary>Reads options, behind which nothing else stands.</summary>
    /// <inheritdoc cref="RequestOptions(Arguments, int, ReadOnlySpan{string})"/>
    /// <exception cref="CommandException">Something does.</exception>
    public RequestOptions ParseOptions(int from, params ReadOnlySpan<string> known)
    {
        var options = new RequestOptions(this, from, known);
        CommandException.ThrowIf(options.NextIndex < count);
        return options;
    }

    public IndexRange GetRange(int index) => new(GetInteger(index), GetInteger(index + 1));

    /// <summary>The keys behind their number.</summary>
    /// <param name="invalidCountError">What a client is told that says a number below 1, or none.</param>
    /// <param name="step">How far it is from one key to the next.</param>
    /// <exception cref="CommandException">They are not there, or one is no key.</exception>
    public ReadOnlyMemory<byte>[] GetKeys(
        int countIndex, string invalidCountError, string tooManyError = CommandException.Syntax, int step = 1)
    {
        var keys = GetInteger(countIndex, invalidCountError, min: 1);
        CommandException.ThrowIf(keys > (count - countIndex - 1) / step, tooManyError);
        var request = this;
        ReadOnlyMemory<byte>[] found =
            [.. Enumerable.Range(0, (int)keys).Select(i => request[countIndex + 1 + (i * step)])];
        Array.ForEach(found, key => CommandException.ThrowIfInvalidKey(key.Span));
        return found;
    }

    public static long ParseInteger(ReadOnlySpan<byte> text, string error = CommandException.NotAnInteger) =>
        TryParseInteger(text, out var number) ? number : throw new CommandException(error);

    /// <summary>Reads a number as Redis does: digits alone, with a minus or not, and no zero before them.</summary>
    public static bool TryParseInteger(ReadOnlySpan<byte> text, out long number)
    {
        number = 0;
        return text
                is [(byte)'0'] or [(byte)'-', >= (byte)'1' and <= (byte)'9', ..] or [>= (byte)'1' and <= (byte)'9', ..]
            && Utf8Parser.TryParse(text, out number, out var read) && read == text.Length;
    }

    private static IEnumerable<ReadOnlyMemory<byte>> RestOf(Arguments request) =>
        Enumerable.Range(1, request.Count - 1).Select(i => request[i]);
}

/// <summary>Two indexes, both of which may count from the end and may lie outside.</summary>
internal readonly record struct IndexRange(long First, long Last)
{
    /// <summary>The first and the last of so many that are there; the last is before the first when none is.</summary>
    public (long From, long To) Resolve(long count) =>
        (Math.Max(First < 0 ? First + count : First, 0), Math.Min(Last < 0 ? Last + count : Last, count - 1));

    /// <summary>Whether both count from the end, and the last is before the first: then nothing is meant.</summary>
    public bool IsInverted => First < 0 && Last < First;

    /// <summary>
    /// The same as <see cref="Resolve"/> of a string, where an end that is before the first byte means that one.
    /// </summary>
    public (long From, long To) ResolveForString(long length) =>
        (this with { Last = Last < 0 ? Math.Max(Last, -length) : Last }).Resolve(length);
}
