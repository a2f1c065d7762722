using System.Buffers.Text;

namespace KvStore.Resp;

/// <summary>A request: the name of a command and what it is told.</summary>
/// <param name="bytes">The request as it came.</param>
/// <param name="places">Where the arguments stand in it.</param>
internal readonly struct Arguments(ReadOnlyMemory<byte> bytes, (int Start, int Length)[] places, int count)
{
    /// <summary>Makes a request of its words.</summary>
    public static Arguments Of(params ReadOnlySpan<ReadOnlyMemory<byte>> words)
    {
        var (bytes, places) = (new ArrayBufferWriter<byte>(), new (int, int)[words.Length]);
        for (var i = 0; i < words.Length; i++)
        {
            places[i] = (bytes.WrittenCount, words[i].Length);
            bytes.Write(words[i].Span);
        }

        return new Arguments(bytes.WrittenMemory, places, places.Length);
    }

    public int Count => count;

    public int Bytes => bytes.Length;

    /// <summary>The request as it came.</summary>
    public ReadOnlyMemory<byte> Raw => bytes;

    /// <summary>An argument; the first is the command's name.</summary>
    public ReadOnlyMemory<byte> this[int index] => bytes.Slice(places[index].Start, places[index].Length);

    /// <summary>All behind the command's name.</summary>
    public IEnumerable<ReadOnlyMemory<byte>> Rest => RestOf(this);

    /// <summary>The same in memory of its own, for what outlives the client's packet.</summary>
    public Arguments Copy() => new(bytes.ToArray(), places[..count], count);

    /// <summary>The request that begins at an argument.</summary>
    public Arguments From(int index) => new(bytes, places[index..count], count - index);

    /// <summary>Whether an argument is a word, in capitals or not.</summary>
    public bool Is(int index, ReadOnlySpan<byte> word) => Ascii.EqualsIgnoreCase(this[index].Span, word);

    public string Text(int index) => Encoding.UTF8.GetString(this[index].Span);

    /// <exception cref="CommandException">It is no whole number, or too small.</exception>
    public long Integer(int index, string fault = CommandException.NoInteger, long min = long.MinValue) =>
        Integer(this[index].Span, fault) is var number && number >= min ? number : throw new CommandException(fault);

    /// <summary>Reads options, behind which nothing else stands.</summary>
    /// <inheritdoc cref="RequestOptions(Arguments, int, ReadOnlySpan{string})"/>
    /// <exception cref="CommandException">Something does.</exception>
    public RequestOptions Options(int from, params ReadOnlySpan<string> known)
    {
        var options = new RequestOptions(this, from, known);
        CommandException.ThrowIf(options.Next < count);
        return options;
    }

    public IndexRange Range(int index) => new(Integer(index), Integer(index + 1));

    /// <summary>The keys behind their number.</summary>
    /// <param name="none">What a client is told that says a number below 1, or none.</param>
    /// <param name="step">How far it is from one key to the next.</param>
    /// <exception cref="CommandException">They are not there, or one is no key.</exception>
    public ReadOnlyMemory<byte>[] Keys(int countAt, string none, string tooMany = CommandException.Syntax, int step = 1)
    {
        var keys = Integer(countAt, none, min: 1);
        CommandException.ThrowIf(keys > (count - countAt - 1) / step, tooMany);
        var request = this;
        ReadOnlyMemory<byte>[] found = [.. Enumerable.Range(0, (int)keys).Select(i => request[countAt + 1 + (i * step)])];
        Array.ForEach(found, key => CommandException.ThrowIfNoKey(key.Span));
        return found;
    }

    public static long Integer(ReadOnlySpan<byte> text, string fault = CommandException.NoInteger) =>
        TryInteger(text, out var number) ? number : throw new CommandException(fault);

    /// <summary>Reads a number as Redis does: digits alone, with a minus or not, and no zero before them.</summary>
    public static bool TryInteger(ReadOnlySpan<byte> text, out long number)
    {
        number = 0;
        return text is [(byte)'0'] or [(byte)'-', >= (byte)'1' and <= (byte)'9', ..] or [>= (byte)'1' and <= (byte)'9', ..]
            && Utf8Parser.TryParse(text, out number, out var read) && read == text.Length;
    }

    private static IEnumerable<ReadOnlyMemory<byte>> RestOf(Arguments request) =>
        Enumerable.Range(1, request.Count - 1).Select(i => request[i]);
}

/// <summary>Two indexes, both of which may count from the end and may lie outside.</summary>
internal readonly record struct IndexRange(long First, long Last)
{
    /// <summary>The first and the last of so many that are there; the last is before the first when none is.</summary>
    public (long From, long To) Within(long count) =>
        (Math.Max(First < 0 ? First + count : First, 0), Math.Min(Last < 0 ? Last + count : Last, count - 1));

    /// <summary>Whether both count from the end, and the last is before the first: then nothing is meant.</summary>
    public bool IsBackwards => First < 0 && Last < First;

    /// <summary>The same as <see cref="Within"/> of a string, where an end that is before the first byte means that one.</summary>
    public (long From, long To) WithinText(long length) =>
        (this with { Last = Last < 0 ? Math.Max(Last, -length) : Last }).Within(length);
}
