using System.Runtime.InteropServices;

namespace KvStore.Transport;

/// <summary>
/// Output that is sent to many clients from one copy, such as a pub/sub message. It counts in full for each client that
/// holds it, but only once in the <see cref="MemoryBudget"/>. Thread-safe.
/// </summary>
/// <param name="content">The bytes, which must not change.</param>
public sealed class SharedBuffer(Memory<byte> content) : MemoryManager<byte>
{
    private int _holderCount;

    /// <summary>Returns the shared buffer that some bytes are part of, or null.</summary>
    public static SharedBuffer? Find(ReadOnlyMemory<byte> bytes) =>
        MemoryMarshal.TryGetMemoryManager<byte, SharedBuffer>(bytes, out var buffer) ? buffer : null;

    /// <summary>Charges a client for the buffer. Each call needs one of <see cref="Release"/>.</summary>
    public void Retain(MemoryAccount account, MemoryUse use) =>
        account.AddShared(use, content.Length, affectsTotal: Interlocked.Increment(ref _holderCount) == 1);

    /// <summary>Undoes <see cref="Retain"/>. This is necessary even after the account has been disposed.</summary>
    public void Release(MemoryAccount account, MemoryUse use) =>
        account.AddShared(use, -content.Length, affectsTotal: Interlocked.Decrement(ref _holderCount) == 0);

    /// <inheritdoc/>
    public override Span<byte> GetSpan() => content.Span;

    /// <inheritdoc/>
    public override MemoryHandle Pin(int elementIndex = 0) => content[elementIndex..].Pin();

    /// <inheritdoc/>
    public override void Unpin()
    {
    }

    /// <inheritdoc/>
    protected override void Dispose(bool disposing)
    {
    }
}
