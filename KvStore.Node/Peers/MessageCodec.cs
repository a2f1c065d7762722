using System.Runtime.InteropServices;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Text.Json.Serialization.Metadata;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Peers;

/// <summary>
/// Messages as they travel: after their length (32 bits, little-endian) a byte for the kind, the length of the message
/// in JSON, that, and what goes with it out of the log or the state. A length of 0 says that the sender lives. What a
/// client publishes has its channel in place of the JSON, and the two messages that go with every batch have their
/// fields in protobuf.
/// </summary>
internal static class MessageCodec
{
    /// <summary>The longest message that is read.</summary>
    public const int MaxMessageBytes = 64 << 20;

    private const int FieldKinds = 32; // Is added to the kind of a message whose fields are in protobuf.
    private const int HeadBytes = sizeof(int) + 1 + sizeof(int);

    // By their place here they are named on the wire.
    private static readonly JsonTypeInfo[] Kinds =
    [
        MessageJsonContext.Default.PreVote,
        MessageJsonContext.Default.PreVoteResponse,
        MessageJsonContext.Default.RequestVote,
        MessageJsonContext.Default.VoteResponse,
        MessageJsonContext.Default.TimeoutNow,
        MessageJsonContext.Default.Probe,
        MessageJsonContext.Default.AppendEntries,
        MessageJsonContext.Default.AppendResponse,
        MessageJsonContext.Default.FetchRequest,
        MessageJsonContext.Default.FetchResponse,
        MessageJsonContext.Default.InstallSnapshot,
        MessageJsonContext.Default.SnapshotResponse,
        MessageJsonContext.Default.Rejected,
    ];

    /// <summary>Adds a message.</summary>
    public static void Write(Message message, ArrayBufferWriter<byte> output)
    {
        var kind = Array.FindIndex(Kinds, kind => kind.Type == message.GetType());
        var start = output.WrittenCount;
        output.Write(stackalloc byte[HeadBytes]);
        if (message is Publication publication)
        {
            kind = (int)publication.Kind;
            output.Write(publication.Channel.Span);
        }
        else if (FieldsOf(message) is { } fields)
        {
            kind += FieldKinds;
            fields.WriteTo(output);
        }
        else
        {
            using var writer = new Utf8JsonWriter(output);
            JsonSerializer.Serialize(writer, message, Kinds[kind]);
        }

        var fieldBytes = output.WrittenCount - start - HeadBytes;
        output.Write(message is Publication { Body: var text } ? text.Span : []);
        (message.Payload as IMessage)?.WriteTo(output);

        // The head comes last, when all behind it is there.
        var head = MemoryMarshal.AsMemory(output.WrittenMemory[start..]).Span;
        BinaryPrimitives.WriteInt32LittleEndian(head, head.Length - sizeof(int));
        head[sizeof(int)] = (byte)kind;
        BinaryPrimitives.WriteInt32LittleEndian(head[(sizeof(int) + 1)..], fieldBytes);
    }

    /// <summary>Takes what comes next from the beginning of a buffer, if it is there as a whole.</summary>
    /// <param name="message">The message; null when the sender says that it lives.</param>
    /// <exception cref="InvalidDataException">It is no message.</exception>
    public static bool TryRead(ref ReadOnlySequence<byte> buffer, out Message? message)
    {
        message = null;
        var reader = new SequenceReader<byte>(buffer);
        if (!reader.TryReadLittleEndian(out int length))
        {
            return false;
        }

        if (length is < 0 or > MaxMessageBytes)
        {
            throw new InvalidDataException(
                $"A message of {length} bytes was announced, and the longest has {MaxMessageBytes}.");
        }

        if (!reader.TryReadExact(length, out var bytes))
        {
            return false;
        }

        message = length == 0 ? null : Read(new SequenceReader<byte>(bytes));
        buffer = reader.UnreadSequence;
        return true;
    }

    private static Message Read(SequenceReader<byte> reader)
    {
        try
        {
            // What is too short is no JSON.
            _ = reader.TryRead(out var kind) & reader.TryReadLittleEndian(out int length)
                & reader.TryReadExact(length, out var bytes);
            var rest = reader.UnreadSequence;
            if (kind >= (byte)PublicationKind.Plain)
            {
                return new Publication((PublicationKind)kind, bytes.ToArray(), rest.ToArray());
            }

            var json = new Utf8JsonReader(bytes);
            var message = kind < FieldKinds ? (Message)JsonSerializer.Deserialize(ref json, Kinds[kind])!
                : ReadFields(bytes, Kinds[kind - FieldKinds].Type);
            if (message is EntriesMessage { Count: > 0 } entries)
            {
                var sent = EntriesPayload.Parser.ParseFrom(rest);
                entries.Payload = sent;
                entries.PayloadBytes = sent.Batch.Length;
            }
            else if (message is InstallSnapshot)
            {
                message.Payload = SnapshotChunk.Parser.ParseFrom(rest);
            }

            return message;
        }
        catch (Exception e)
            when (e is JsonException or InvalidProtocolBufferException or ArgumentException or IndexOutOfRangeException)
        {
            throw new InvalidDataException("What came is no message between nodes.", e);
        }
    }

    // The fields of the two messages that go with every batch of writes: JSON takes several times as long. Null for all
    // others.
    private static IMessage? FieldsOf(Message message) => message switch
    {
        AppendEntries { Terms: null, Configs: null } entries => new EntriesFields
        {
            Sender = SenderOf(message),
            First = entries.FirstIndex,
            Count = entries.Count,
            LagMs = { entries.LagMs ?? [] },
            Round = entries.Round,
            HasMajority = entries.HasMajority,
            ClockMs = entries.ClusterTimeMs,
            Visible = { entries.VisibleIndexes },
        },
        AppendResponse response => new ResponseFields
        {
            Sender = SenderOf(message),
            MatchIndex = response.MatchIndex,
            VisibleIndex = response.VisibleIndex,
            VisibleAbove = { response.VisibleAbove ?? [] },
            ProbeNumber = response.ProbeNumber,
            NeedsProbe = response.NeedsProbe,
            HasGap = response.HasGap,
            Round = response.Round,
            WallMs = response.WallClockMs,
            HearsMajority = response.HasActiveMajority,
            IsSlow = response.IsDiskSlow,
        },
        _ => null,
    };

    private static Message ReadFields(ReadOnlySequence<byte> bytes, Type type)
    {
        var (message, sender) = type == typeof(AppendEntries)
            ? Read(EntriesFields.Parser.ParseFrom(bytes))
            : Read(ResponseFields.Parser.ParseFrom(bytes));
        message.ClusterId = sender.ClusterId;
        message.Term = sender.Term;
        message.StoreId = sender.StoreId;
        message.CommitIndex = sender.CommitIndex;
        return message;
    }

    private static (Message Message, Sender Sender) Read(EntriesFields fields) =>
        (new AppendEntries(fields.First, fields.Count, null, null, fields.LagMs.Count > 0 ? fields.LagMs : null)
        {
            Round = fields.Round,
            HasMajority = fields.HasMajority,
            ClusterTimeMs = fields.ClockMs,
            VisibleIndexes = fields.Visible,
        }, fields.Sender);

    private static (Message Message, Sender Sender) Read(ResponseFields fields) =>
        (new AppendResponse(
            fields.MatchIndex, fields.VisibleIndex, fields.VisibleAbove.Count > 0 ? fields.VisibleAbove : null)
        {
            ProbeNumber = fields.ProbeNumber,
            NeedsProbe = fields.NeedsProbe,
            HasGap = fields.HasGap,
            Round = fields.Round,
            WallClockMs = fields.WallMs,
            HasActiveMajority = fields.HearsMajority,
            IsDiskSlow = fields.IsSlow,
        }, fields.Sender);

    private static Sender SenderOf(Message message) =>
        new()
        {
            ClusterId = message.ClusterId,
            Term = message.Term,
            StoreId = message.StoreId,
            CommitIndex = message.CommitIndex
        };
}

/// <summary>What is false, 0 or null is left out.</summary>
[JsonSourceGenerationOptions(DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault)]
[JsonSerializable(typeof(PreVote))]
[JsonSerializable(typeof(PreVoteResponse))]
[JsonSerializable(typeof(RequestVote))]
[JsonSerializable(typeof(VoteResponse))]
[JsonSerializable(typeof(TimeoutNow))]
[JsonSerializable(typeof(Probe))]
[JsonSerializable(typeof(AppendEntries))]
[JsonSerializable(typeof(AppendResponse))]
[JsonSerializable(typeof(FetchRequest))]
[JsonSerializable(typeof(FetchResponse))]
[JsonSerializable(typeof(InstallSnapshot))]
[JsonSerializable(typeof(SnapshotResponse))]
[JsonSerializable(typeof(Rejected))]
internal sealed partial class MessageJsonContext : JsonSerializerContext;
