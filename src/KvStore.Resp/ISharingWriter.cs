namespace KvStore.Resp;

/// <summary>An output that can send a large value from where it is, so that many clients share one copy.</summary>
public interface ISharingWriter
{
    /// <summary>Appends bytes that are not copied and must not change.</summary>
    void WriteShared(ReadOnlyMemory<byte> bytes);
}
