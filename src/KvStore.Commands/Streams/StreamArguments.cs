using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>Parses the arguments that several stream commands share.</summary>
internal static class StreamArguments
{
    private const string InvalidId = "ERR Invalid stream ID specified as stream command argument";

    /// <summary>Parses an entry ID. An omitted sequence number is 0.</summary>
    /// <exception cref="CommandException">The text is not an ID.</exception>
    public static StreamId ParseId(ReadOnlyMemory<byte> text) =>
        StreamId.Parse(text.Span) ?? throw new CommandException(InvalidId);

    /// <summary>
    /// Parses a range bound and returns it as an inclusive ID. <c>-</c> and <c>+</c> are the smallest and the largest
    /// ID, and the prefix <c>(</c> makes a bound exclusive.
    /// </summary>
    /// <exception cref="CommandException">The argument is not a valid bound.</exception>
    public static StreamId ParseBound(Arguments request, int index, bool isUpper)
    {
        var text = request[index].Span;
        if (text is [(byte)'-'] or [(byte)'+'])
        {
            return text[0] == '-' ? StreamId.Min : StreamId.Max;
        }

        var isExclusive = text is [(byte)'(', ..];
        var defaultSequence = isUpper ? ulong.MaxValue : 0;
        var id = StreamId.Parse(isExclusive ? text[1..] : text, defaultSequence)
            ?? throw new CommandException(InvalidId);
        if (!isExclusive)
        {
            return id;
        }

        CommandException.ThrowIf(isUpper && id == StreamId.Min, "ERR invalid end ID for the interval");
        CommandException.ThrowIf(!isUpper && id == StreamId.Max, "ERR invalid start ID for the interval");
        return isUpper ? id.Previous : id.Next;
    }

    /// <summary>Returns the unparsed IDs of an <c>IDS numids id [id ...]</c> block.</summary>
    /// <param name="index">The argument index of <c>IDS</c>.</param>
    /// <exception cref="CommandException">The count is invalid, or fewer IDs follow.</exception>
    public static List<ReadOnlyMemory<byte>> ParseIdBlock(
        Arguments request, int index, string invalidCountError, string tooFewError)
    {
        CommandException.ThrowIf(index + 1 >= request.Count, invalidCountError);
        var count = request.GetInteger(index + 1, invalidCountError, min: 1);
        var firstId = index + 2;
        CommandException.ThrowIf(count > request.Count - firstId, tooFewError);
        return [.. Enumerable.Range(firstId, (int)count).Select(i => request[i])];
    }

    /// <summary>Parses <c>KEEPREF</c>, <c>DELREF</c> or <c>ACKED</c>. Returns null for anything else.</summary>
    public static StreamDeletePolicy? ParseDeletePolicy(Arguments request, int index) => request switch
    {
        _ when request.Is(index, "KEEPREF"u8) => StreamDeletePolicy.KeepReferences,
        _ when request.Is(index, "DELREF"u8) => StreamDeletePolicy.DeleteReferences,
        _ when request.Is(index, "ACKED"u8) => StreamDeletePolicy.AcknowledgedOnly,
        _ => null,
    };

    /// <summary>Checks the length of a group or consumer name, which becomes part of a row key.</summary>
    /// <exception cref="CommandException">The name is too long.</exception>
    public static void ValidateName(ReadOnlyMemory<byte> name)
    {
        CommandException.ThrowIfOverLimit(
            "ERR the group or consumer name is too long", name.Length, Limits.MaxNameBytes);
    }
}
