using System.Runtime.InteropServices;

namespace KvStore.Transport;

/// <summary>
/// Output that is sent to many clients from one copy, such as a pub/sub message. A transport that is given its memory
/// can find its <see cref="Charge"/>. Thread-safe.
/// </summary>
/// <param name="content">The bytes, which must not change.</param>
public sealed class SharedBuffer(Memory<byte> content) : MemoryManager<byte>
{
    /// <summary>What a client that holds the buffer is charged.</summary>
    public SharedCharge Charge { get; } = new(content.Length);

    /// <summary>Returns the shared buffer that some bytes are part of, or null.</summary>
    public static SharedBuffer? Find(ReadOnlyMemory<byte> bytes) =>
        MemoryMarshal.TryGetMemoryManager<byte, SharedBuffer>(bytes, out var buffer) ? buffer : null;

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
