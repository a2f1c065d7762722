using KvStore.Resp;

namespace KvStore.Transport;

/// <summary>
/// One node's part of the reply to a request that concerns the readers on all nodes, such as <c>SCRIPT KILL</c>. The
/// proxy sends the request to the other nodes, and combines the parts.
/// </summary>
/// <param name="Login">The commands that give another connection the client's permissions.</param>
/// <param name="Part">A count, a text, a status or an error.</param>
/// <param name="IsSuppressed">Whether the client has declined the reply with <c>CLIENT REPLY</c>.</param>
public sealed record RelayBroadcast(byte[] Login, byte[] Request, Reply Part, bool IsResp3, bool IsSuppressed)
{
    /// <summary>The ID of the proxy's connections to the other nodes, which are neither listed nor killed.</summary>
    public const long ClientId = 0;

    /// <summary>Parses the payload of a <see cref="RelayFrame.Broadcast"/>.</summary>
    public static RelayBroadcast Parse(byte[] payload)
    {
        using var reader = new BinaryReader(new MemoryStream(payload));
        var login = ReadBytes();
        var request = ReadBytes();
        var part = new Reply((ReplyKind)reader.ReadByte(), reader.ReadInt64(), ReadBytes());
        return new(login, request, part, reader.ReadBoolean(), reader.ReadBoolean());

        byte[] ReadBytes() => reader.ReadBytes(Math.Clamp(reader.ReadInt32(), 0, payload.Length));
    }

    /// <summary>Returns the payload of a <see cref="RelayFrame.Broadcast"/>.</summary>
    public byte[] ToPayload()
    {
        using var payload = new MemoryStream();
        using var writer = new BinaryWriter(payload);
        WriteBytes(Login);
        WriteBytes(Request);
        writer.Write((byte)Part.Kind);
        writer.Write(Part.Number);
        WriteBytes(Part.Text.Span);
        writer.Write(IsResp3);
        writer.Write(IsSuppressed);
        return payload.ToArray();

        void WriteBytes(ReadOnlySpan<byte> bytes)
        {
            writer.Write(bytes.Length);
            writer.Write(bytes);
        }
    }
}
