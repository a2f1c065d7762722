using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Commands;

/// <summary>The ID argument of <c>XADD</c>: <c>*</c>, <c>ms-*</c> or an explicit ID.</summary>
/// <param name="MinId">The explicit ID, or the smallest ID that may be generated.</param>
/// <param name="GeneratesTime">Whether the milliseconds part is generated, as for <c>*</c>.</param>
/// <param name="GeneratesSequence">Whether the sequence number is generated, as for <c>*</c> and <c>ms-*</c>.</param>
internal readonly record struct RequestedId(StreamId MinId, bool GeneratesTime, bool GeneratesSequence)
{
    /// <summary>Parses the argument.</summary>
    /// <exception cref="CommandException">The argument is not a valid ID.</exception>
    public static RequestedId Parse(Transaction txn, ReadOnlySpan<byte> text)
    {
        if (text is [(byte)'*'])
        {
            // Any time between the request and its reply will do, so a delay need not force re-execution.
            var minId = new StreamId((ulong)txn.UnixStartTimeMs, 0);
            return new RequestedId(minId, GeneratesTime: true, GeneratesSequence: true);
        }

        var generatesSequence = text is [.., (byte)'-', (byte)'*'];
        byte[] idText = generatesSequence ? [.. text[..^1], (byte)'0'] : [.. text];
        var id = StreamArguments.ParseId(idText);
        CommandException.ThrowIf(
            !generatesSequence && id == StreamId.Min, "ERR The ID specified in XADD must be greater than 0-0");
        return new RequestedId(id, GeneratesTime: false, generatesSequence);
    }

    /// <summary>Returns the new entry's ID, which is always greater than the stream's last ID.</summary>
    /// <exception cref="CommandException">No such ID matches the argument.</exception>
    public StreamId Resolve(StreamId lastId)
    {
        CommandException.ThrowIf(
            lastId == StreamId.Max, "ERR The stream has exhausted the last possible ID, unable to add more items");
        var id = GeneratesSequence && MinId <= lastId ? lastId.Next : MinId;
        CommandException.ThrowIf(
            id <= lastId || (!GeneratesTime && id.Ms != MinId.Ms),
            "ERR The ID specified in XADD is equal or smaller than the target stream top item");
        return id;
    }
}
