using System.Buffers.Text;

namespace KvStore.Resp;

/// <summary>
/// A parsed request: the command name at index 0, followed by its arguments (<c>argv</c> in Redis). The arguments are
/// slices of the receive buffer, so anything that outlives the read must use <see cref="Copy"/>.
/// </summary>
/// <param name="bytes">The buffer that contains the arguments.</param>
/// <param name="ranges">The location of each argument. The array may be longer than <paramref name="count"/>.</param>
public readonly struct Arguments(ReadOnlyMemory<byte> bytes, (int Start, int Length)[] ranges, int count)
{
    /// <summary>
    /// An estimate of what executing a request takes for each argument, however short: an item of the reply, and a
    /// record of the key that was read.
    /// </summary>
    public const int OverheadBytes = 160;

    /// <summary>How much of an argument an error message repeats. No keyword is as long.</summary>
    public const int MaxExcerptBytes = 128;

    /// <summary>The number of arguments, including the command name.</summary>
    public int Count => count;

    /// <summary>The length of <see cref="Raw"/>.</summary>
    public int ByteCount => bytes.Length;

    /// <summary>An estimate of the memory that a <see cref="Copy"/> occupies.</summary>
    public int MemoryBytes => bytes.Length + (count * 2 * sizeof(int));

    /// <summary>The underlying buffer. For a request from a client, this is the request as it was received.</summary>
    public ReadOnlyMemory<byte> Raw => bytes;

    /// <summary>Whether the request has a buffer of its own, which stays valid.</summary>
    public bool OwnsMemory { get; init; }

    /// <summary>The arguments after the command name.</summary>
    public IEnumerable<ReadOnlyMemory<byte>> Rest => EnumerateRest(this);

    /// <summary>Returns an argument without copying it. Index 0 is the command name.</summary>
    public ReadOnlyMemory<byte> this[int index] => bytes.Slice(ranges[index].Start, ranges[index].Length);

    /// <summary>Creates a request by copying a command name and its arguments.</summary>
    public static Arguments Create(params ReadOnlySpan<ReadOnlyMemory<byte>> arguments)
    {
        var buffer = new ArrayBufferWriter<byte>();
        var ranges = new (int Start, int Length)[arguments.Length];
        for (var i = 0; i < arguments.Length; i++)
        {
            ranges[i] = (buffer.WrittenCount, arguments[i].Length);
            buffer.Write(arguments[i].Span);
        }

        return new Arguments(buffer.WrittenMemory, ranges, ranges.Length);
    }

    /// <summary>Parses an integer by the rules of <see cref="TryParseInteger"/>.</summary>
    /// <exception cref="CommandException">With <paramref name="error"/>, if the text is invalid.</exception>
    public static long ParseInteger(ReadOnlySpan<byte> text, string error = CommandException.NotAnInteger) =>
        TryParseInteger(text, out var number) ? number : throw new CommandException(error);

    /// <summary>Parses an integer as strictly as Redis: no plus sign, whitespace, leading zeros or "-0".</summary>
    public static bool TryParseInteger(ReadOnlySpan<byte> text, out long number)
    {
        number = 0;
        var hasCanonicalStart = text is [(byte)'0']
            or [>= (byte)'1' and <= (byte)'9', ..]
            or [(byte)'-', >= (byte)'1' and <= (byte)'9', ..];
        return hasCanonicalStart && Utf8Parser.TryParse(text, out number, out var consumed) && consumed == text.Length;
    }

    /// <summary>Decodes at most the first <see cref="MaxExcerptBytes"/> of a client's input as UTF-8.</summary>
    public static string DecodeExcerpt(ReadOnlySpan<byte> text) =>
        Encoding.UTF8.GetString(text[..Math.Min(text.Length, MaxExcerptBytes)]);

    /// <summary>Copies the request into memory of its own, unless it is there already.</summary>
    public Arguments Copy() => OwnsMemory ? this : new(bytes.ToArray(), ranges[..count], count);

    /// <summary>Returns the arguments from an index on, which becomes index 0.</summary>
    public Arguments Slice(int index) => new(bytes, ranges[index..count], count - index);

    /// <summary>Returns whether an argument equals a keyword, ignoring ASCII case.</summary>
    public bool Is(int index, ReadOnlySpan<byte> keyword) => Ascii.EqualsIgnoreCase(this[index].Span, keyword);

    /// <summary>Decodes an argument as UTF-8.</summary>
    public string GetString(int index) => Encoding.UTF8.GetString(this[index].Span);

    /// <summary>Decodes the start of an argument, to repeat it in an error or to compare it with keywords.</summary>
    public string GetExcerpt(int index) => DecodeExcerpt(this[index].Span);

    /// <summary>Parses an argument as an integer.</summary>
    /// <param name="error">The error reply for an invalid value.</param>
    /// <exception cref="CommandException">The value is not an integer or is below <paramref name="min"/>.</exception>
    public long GetInteger(int index, string error = CommandException.NotAnInteger, long min = long.MinValue)
    {
        var number = ParseInteger(this[index].Span, error);
        CommandException.ThrowIf(number < min, error);
        return number;
    }

    /// <summary>Parses an argument as an integer, or returns null if the request ends before it.</summary>
    /// <inheritdoc cref="GetInteger"/>
    public long? GetOptionalInteger(
        int index, string error = CommandException.NotAnInteger, long min = long.MinValue) =>
        index < count ? GetInteger(index, error, min) : null;

    /// <summary>Parses an argument that must be one of two keywords, and returns whether it is the first.</summary>
    /// <exception cref="CommandException">With <paramref name="error"/>, if it is neither.</exception>
    public bool GetChoice(
        int index, ReadOnlySpan<byte> first, ReadOnlySpan<byte> second, string error = CommandException.Syntax)
    {
        var isFirst = Is(index, first);
        CommandException.ThrowIf(!isFirst && !Is(index, second), error);
        return isFirst;
    }

    /// <summary>Parses two consecutive arguments as a start and a stop index.</summary>
    public IndexRange GetRange(int index) => new(GetInteger(index), GetInteger(index + 1));

    /// <summary>Parses all remaining arguments as options.</summary>
    /// <inheritdoc cref="RequestOptions(Arguments, int, ReadOnlySpan{string})"/>
    /// <exception cref="CommandException">An option is unknown or lacks an argument.</exception>
    public RequestOptions ParseOptions(int from, params ReadOnlySpan<string> known)
    {
        var options = new RequestOptions(this, from, known);
        CommandException.ThrowIf(options.NextIndex < count);
        return options;
    }

    // Static because a lambda in a struct cannot capture this.
    private static IEnumerable<ReadOnlyMemory<byte>> EnumerateRest(Arguments request) =>
        Enumerable.Range(1, request.Count - 1).Select(i => request[i]);
}
