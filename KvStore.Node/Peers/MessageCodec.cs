using System.Runtime.InteropServices;
using System.Text.Json;
using System.Text.Json.Serialization.Metadata;
using KvStore.Node.Replication;
using KvStore.Resp;
using KvStore.Storage;

namespace KvStore.Node.Peers;

/// <summary>Encodes and decodes the messages between nodes.</summary>
/// <remarks>
/// <para>A frame has this layout, with little-endian integers. A frame of length 0 is a keep-alive.</para>
/// <code>
/// int32  length of the rest of the frame
/// byte   kind
/// int32  length of the fields
/// ...    fields
/// ...    payload
/// </code>
/// <para>
/// For a Raft message, the fields are JSON or protobuf (peers.proto), and the payload is log entries, a snapshot chunk
/// or empty. For a <see cref="Publication"/>, the kind is its <see cref="PublicationKind"/>, the fields are its
/// channel, and the payload is its body. For a <see cref="PublicationFragment"/>, the fields are its two integers.
/// </para>
/// <para>
/// Both encodings are needed for a rolling upgrade, because format 10 sends both, and reads only the four frequent
/// messages as protobuf.
/// </para>
/// </remarks>
internal static class MessageCodec
{
    /// <summary>The maximum length of a frame that is accepted.</summary>
    public const int MaxMessageBytes = Limits.MaxRequestBytes;

    private const int FragmentKind = 250;
    private const int ProtobufKindBase = 32; // Added to the kind of a message whose fields are protobuf.
    private const int KindOffset = sizeof(int);
    private const int FieldsLengthOffset = KindOffset + 1;
    private const int HeaderBytes = FieldsLengthOffset + sizeof(int);

    // A message's kind on the wire is its index in this array, so the order must not change.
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
        MessageJsonContext.Default.RebuildGrant,
        MessageJsonContext.Default.HashRequest,
        MessageJsonContext.Default.HashResponse,
        MessageJsonContext.Default.HashVerdict,
        MessageJsonContext.Default.ProgressReport,
        MessageJsonContext.Default.ScrubRequest,
        MessageJsonContext.Default.NotMember,
        MessageJsonContext.Default.ClusterNotice,
        MessageJsonContext.Default.FitnessReport,
        MessageJsonContext.Default.ReadIndexRequest,
        MessageJsonContext.Default.ReadIndexResponse,
    ];

    private static readonly JsonSerializerOptions ReadOptions = new(MessageJsonContext.Default.Options)
    {
        TypeInfoResolver = MessageJsonContext.Default.WithAddedModifier(RequireNonNullableFields),
    };

    /// <summary>Appends a message's frame to a buffer.</summary>
    public static void Write(Message message, ArrayBufferWriter<byte> output)
    {
        var start = output.WrittenCount;
        output.Write(stackalloc byte[HeaderBytes]);
        var kind = WriteFields(message, output, out var data);
        var fieldsLength = output.WrittenCount - start - HeaderBytes;
        output.Write(data.Span);
        (message.Payload as IMessage)?.WriteTo(output);

        // The header is filled in last, when the lengths are known.
        var frame = MemoryMarshal.AsMemory(output.WrittenMemory[start..]).Span;
        BinaryPrimitives.WriteInt32LittleEndian(frame, frame.Length - sizeof(int));
        frame[KindOffset] = (byte)kind;
        BinaryPrimitives.WriteInt32LittleEndian(frame[FieldsLengthOffset..], fieldsLength);
    }

    /// <summary>Decodes and consumes the first frame of a buffer.</summary>
    /// <param name="message">The message; null for a keep-alive.</param>
    /// <param name="isShared">Whether a published message may refer to the buffer, which must be one segment.</param>
    /// <returns>False if the buffer does not contain a complete frame yet.</returns>
    /// <exception cref="InvalidDataException">The frame is malformed.</exception>
    public static bool TryRead(ref ReadOnlySequence<byte> buffer, out Message? message, bool isShared = false)
    {
        message = null;
        var reader = new SequenceReader<byte>(buffer);
        if (!reader.TryReadLittleEndian(out int length))
        {
            return false;
        }

        if (length is < 0 or > MaxMessageBytes)
        {
            throw new InvalidDataException($"The message length {length} is not between 0 and {MaxMessageBytes}.");
        }

        if (!reader.TryReadExact(length, out var frame))
        {
            return false;
        }

        try
        {
            message = length == 0 ? null : ReadFrame(frame, isShared);
        }
        catch (Exception e)
            when (e is JsonException or InvalidProtocolBufferException or ArgumentException or IndexOutOfRangeException)
        {
            throw new InvalidDataException("The message is malformed.", e);
        }

        buffer = reader.UnreadSequence;
        return true;
    }

    /// <summary>
    /// Consumes the published messages at the start of a buffer without decoding them. It stops at any other frame,
    /// and at one that is not completely within the first segment.
    /// </summary>
    public static void SkipPublishedMessages(ref ReadOnlySequence<byte> buffer)
    {
        var segment = buffer.FirstSpan;
        var rest = segment;
        while (rest.Length >= HeaderBytes
            && (PublicationKind)rest[KindOffset] is PublicationKind.Plain or PublicationKind.Sharded)
        {
            var frameBytes = sizeof(int) + (long)BinaryPrimitives.ReadInt32LittleEndian(rest);
            if (frameBytes < HeaderBytes || frameBytes > rest.Length)
            {
                break; // A keep-alive has no kind, so the byte above belongs to the next frame.
            }

            rest = rest[(int)frameBytes..];
        }

        buffer = buffer.Slice(segment.Length - rest.Length);
    }

    /// <param name="data">The payload of a publication or a fragment; empty for any other message.</param>
    /// <returns>The message's kind.</returns>
    private static int WriteFields(Message message, ArrayBufferWriter<byte> output, out ReadOnlyMemory<byte> data)
    {
        if (message is PublicationMessage(var publication))
        {
            output.Write(publication.Channel.Span);
            data = publication.Body;
            return (int)publication.Kind;
        }

        if (message is PublicationFragment fragment)
        {
            var fragmentFields = output.GetSpan(2 * sizeof(int));
            BinaryPrimitives.WriteInt32LittleEndian(fragmentFields, fragment.BatchBytes);
            BinaryPrimitives.WriteInt32LittleEndian(fragmentFields[sizeof(int)..], fragment.AcknowledgedBytes);
            output.Advance(2 * sizeof(int));
            data = fragment.Data;
            return FragmentKind;
        }

        data = default;
        var kind = GetKind(message.GetType());
        if (ToProtobuf(message) is { } fields)
        {
            fields.WriteTo(output);
            return kind + ProtobufKindBase;
        }

        using var writer = new Utf8JsonWriter(output);
        JsonSerializer.Serialize(writer, message, Kinds[kind]);
        return kind;
    }

    private static int GetKind(Type type) => Array.FindIndex(Kinds, kind => kind.Type == type);

    private static Message ReadFrame(ReadOnlySequence<byte> frame, bool isShared)
    {
        var reader = new SequenceReader<byte>(frame);
        if (!reader.TryRead(out var kind)
            || !reader.TryReadLittleEndian(out int fieldsLength)
            || !reader.TryReadExact(fieldsLength, out var fields))
        {
            throw new InvalidDataException("The message is truncated.");
        }

        var payload = reader.UnreadSequence;
        if (kind >= (byte)PublicationKind.Query)
        {
            var body = isShared ? payload.First : payload.ToArray();
            return new PublicationMessage(new Publication((PublicationKind)kind, fields.ToArray(), body));
        }

        if (kind == FragmentKind)
        {
            var numbers = fields.ToArray().AsSpan();
            return new PublicationFragment(
                BinaryPrimitives.ReadInt32LittleEndian(numbers),
                BinaryPrimitives.ReadInt32LittleEndian(numbers[sizeof(int)..]),
                payload.ToArray());
        }

        var message = ReadFields(kind, fields);
        switch (message)
        {
            case EntriesMessage { Count: > 0 } entries:
                var entriesPayload = EntriesPayload.Parser.ParseFrom(payload);
                return entries with { Payload = entriesPayload, PayloadBytes = entriesPayload.Batch.Length };
            case InstallSnapshot:
                return message with { Payload = SnapshotChunk.Parser.ParseFrom(payload) };
            default:
                return message;
        }
    }

    private static Message ReadFields(int kind, ReadOnlySequence<byte> fields)
    {
        if (kind < ProtobufKindBase)
        {
            var json = new Utf8JsonReader(fields);
            return (Message?)JsonSerializer.Deserialize(ref json, ReadOptions.GetTypeInfo(Kinds[kind].Type))
                ?? throw new InvalidDataException("The message is null.");
        }

        var type = Kinds[kind - ProtobufKindBase].Type;
        if (type == typeof(AppendEntries) && AppendEntriesFields.Parser.ParseFrom(fields) is { Sender: { } } entries)
        {
            return FromProtobuf(entries);
        }

        if (type == typeof(ReadIndexRequest) && ReadIndexRequestFields.Parser.ParseFrom(fields) is { Sender: { } } read)
        {
            return FromProtobuf(read);
        }

        if (type == typeof(ReadIndexResponse)
            && ReadIndexResponseFields.Parser.ParseFrom(fields) is { Sender: { } } index)
        {
            return FromProtobuf(index);
        }

        return type == typeof(AppendResponse) && AppendResponseFields.Parser.ParseFrom(fields) is { Sender: { } } reply
            ? FromProtobuf(reply)
            : throw new InvalidDataException($"The message of kind {kind} is unknown, or has no sender.");
    }

    // The serializer's own options do not fit: one also requires the numbers that senders omit when they are 0, and the
    // other overlooks missing fields and the elements of lists.
    private static void RequireNonNullableFields(JsonTypeInfo type)
    {
        var references = type.Properties.Where(field => field is { Get: not null, PropertyType.IsValueType: false });
        foreach (var field in references)
        {
            type.OnDeserialized += owner =>
            {
                var value = field.Get!(owner);
                if (value is null ? !field.IsGetNullable : value is IEnumerable<object?> items && items.Contains(null))
                {
                    throw new JsonException($"{type.Type.Name}.{field.Name} is missing, or contains null.");
                }
            };
        }
    }

    // The messages that accompany every batch of writes or reads use protobuf, which is several times faster than JSON.
    // Returns null for a message that is encoded as JSON.
    private static IMessage? ToProtobuf(Message message) => message switch
    {
        AppendEntries { Terms: null, Configs: null } entries => new AppendEntriesFields
        {
            Sender = ToSenderFields(message),
            FirstIndex = entries.FirstIndex,
            Count = entries.Count,
            LagMs = { entries.LagMs ?? [] },
            Round = entries.Round,
            HasMajority = entries.HasMajority,
            ClusterTimeMs = entries.ClusterTimeMs,
            VisibleIndexes = { entries.VisibleIndexes },
            LeaseRequestMs = entries.LeaseRequestMs,
            LeaseDurationMs = entries.LeaseDurationMs,
            ArchivedIndex = entries.ArchivedIndex,
            BackupSnapshotTimeMs = entries.Health.BackupSnapshotTimeMs,
            ArchivedUntilMs = entries.Health.ArchivedUntilMs,
        },
        AppendResponse response => new AppendResponseFields
        {
            Sender = ToSenderFields(message),
            MatchIndex = response.MatchIndex,
            VisibleIndex = response.VisibleIndex,
            VisibleAbove = { response.VisibleAbove ?? [] },
            ProbeNumber = response.ProbeNumber,
            SnapshotId = response.Snapshot?.Id ?? 0,
            SnapshotChunkCount = response.Snapshot?.ChunkCount ?? 0,
            NeedsProbe = response.NeedsProbe,
            HasGap = response.HasGap,
            Round = response.Round,
            WallClockMs = response.WallClockMs,
            HasActiveMajority = response.HasActiveMajority,
            IsUnfitToLead = response.Health.IsUnfitToLead,
            IsDamaged = response.IsDamaged,
            IsStopping = response.IsStopping,
            IsApplyBehind = response.IsApplyBehind,
            LeaseRequestMs = response.LeaseRequestMs,
            LeaseDurationMs = response.LeaseDurationMs,
            LedUntilMs = response.LedUntilMs,
            HeadroomBytesPlusOne = response.Health.HeadroomBytes + 1 ?? 0,
            OverdraftBytes = response.Health.OverdraftBytes,
            BackupSnapshotTimeMs = response.Health.BackupSnapshotTimeMs,
            ArchivedUntilMs = response.Health.ArchivedUntilMs,
        },
        ReadIndexRequest { Scripts: [] } request => new ReadIndexRequestFields
        {
            Sender = ToSenderFields(message),
            Id = request.Id,
            Kind = (int)request.Kind,
            Accesses = { request.Accesses },
            IdleTimeReport = { request.IdleTimeReport ?? [] },
        },
        ReadIndexResponse response => new ReadIndexResponseFields
        {
            Sender = ToSenderFields(message),
            Id = response.Id,
            IsRefused = response.IsRefused,
            TimeUs = response.TimeUs,
            LastIndex = response.LastIndex,
            SafeTimeMs = response.SafeTimeMs,
        },
        _ => null,
    };

    private static SenderFields ToSenderFields(Message message) => new()
    {
        ClusterId = message.ClusterId,
        Term = message.Term,
        StoreId = message.StoreId,
        CommitIndex = message.CommitIndex,
    };

    private static ReadIndexRequest FromProtobuf(ReadIndexRequestFields fields) =>
        new(fields.Id, (ReadIndexKind)fields.Kind)
        {
            ClusterId = fields.Sender.ClusterId,
            Term = fields.Sender.Term,
            StoreId = fields.Sender.StoreId,
            CommitIndex = fields.Sender.CommitIndex,
            Accesses = fields.Accesses,
            IdleTimeReport = fields.IdleTimeReport.Count > 0 ? fields.IdleTimeReport : null,
        };

    private static ReadIndexResponse FromProtobuf(ReadIndexResponseFields fields) => new(fields.Id)
    {
        ClusterId = fields.Sender.ClusterId,
        Term = fields.Sender.Term,
        StoreId = fields.Sender.StoreId,
        CommitIndex = fields.Sender.CommitIndex,
        IsRefused = fields.IsRefused,
        TimeUs = fields.TimeUs,
        LastIndex = fields.LastIndex,
        SafeTimeMs = fields.SafeTimeMs,
    };

    private static AppendEntries FromProtobuf(AppendEntriesFields fields) =>
        new(fields.FirstIndex, fields.Count, Terms: null, Configs: null, fields.LagMs.Count > 0 ? fields.LagMs : null)
        {
            ClusterId = fields.Sender.ClusterId,
            Term = fields.Sender.Term,
            StoreId = fields.Sender.StoreId,
            CommitIndex = fields.Sender.CommitIndex,
            Round = fields.Round,
            HasMajority = fields.HasMajority,
            ClusterTimeMs = fields.ClusterTimeMs,
            VisibleIndexes = fields.VisibleIndexes,
            Health = new NodeHealth(
                ArchivedIndex: fields.ArchivedIndex,
                BackupSnapshotTimeMs: fields.BackupSnapshotTimeMs,
                ArchivedUntilMs: fields.ArchivedUntilMs),
            LeaseRequestMs = fields.LeaseRequestMs,
            LeaseDurationMs = fields.LeaseDurationMs,
        };

    private static AppendResponse FromProtobuf(AppendResponseFields fields) =>
        new(fields.MatchIndex, fields.VisibleIndex, fields.VisibleAbove.Count > 0 ? fields.VisibleAbove : null)
        {
            ClusterId = fields.Sender.ClusterId,
            Term = fields.Sender.Term,
            StoreId = fields.Sender.StoreId,
            CommitIndex = fields.Sender.CommitIndex,
            ProbeNumber = fields.ProbeNumber,
            Snapshot = fields.SnapshotChunkCount > 0 ? new(fields.SnapshotId, fields.SnapshotChunkCount) : null,
            NeedsProbe = fields.NeedsProbe,
            HasGap = fields.HasGap,
            Round = fields.Round,
            WallClockMs = fields.WallClockMs,
            LedUntilMs = fields.LedUntilMs,
            HasActiveMajority = fields.HasActiveMajority,
            IsDamaged = fields.IsDamaged,
            IsStopping = fields.IsStopping,
            IsApplyBehind = fields.IsApplyBehind,
            Health = new NodeHealth(
                fields.IsUnfitToLead,
                fields.HeadroomBytesPlusOne > 0 ? fields.HeadroomBytesPlusOne - 1 : null,
                OverdraftBytes: fields.OverdraftBytes,
                BackupSnapshotTimeMs: fields.BackupSnapshotTimeMs,
                ArchivedUntilMs: fields.ArchivedUntilMs),
            LeaseRequestMs = fields.LeaseRequestMs,
            LeaseDurationMs = fields.LeaseDurationMs,
        };
}
