using KvStore.Cli.Infrastructure;

namespace KvStore.Cli.Import;

/// <summary>Drains a stream as fast as data arrives, and buffers the unread part in a temporary file.</summary>
/// <remarks>
/// Redis sends its data faster than a cluster can write it. Without the spool, the backlog would grow in the source's
/// output buffer until the source dropped the replica or ran out of memory.
/// </remarks>
internal sealed class Spool : IDisposable
{
    private const int BufferBytes = 256 << 10;

    private readonly Lock _lock = new();
    private readonly SemaphoreSlim _stateChanged = new(0);
    private readonly FileStream _file = TemporaryFile.Create(Path.GetTempPath());

    private long _readOffset;
    private long _writeOffset;
    private Exception? _sourceError;

    /// <param name="source">Drained on a dedicated thread, which exits when the caller disposes this source.</param>
    public Spool(Stream source)
    {
        _ = Task.Factory.StartNew(() => Drain(source), TaskCreationOptions.LongRunning);
    }

    /// <summary>Blocks until it has read at least <paramref name="minBytes"/>, and returns the number read.</summary>
    /// <exception cref="IOException">The source has failed or closed, and all spooled data has been read.</exception>
    public int ReadAtLeast(Span<byte> buffer, int minBytes)
    {
        var count = 0;
        while (true)
        {
            lock (_lock)
            {
                while (_readOffset < _writeOffset)
                {
                    count += ReadSpooled(buffer[count..]);
                    if (count >= minBytes)
                    {
                        return count;
                    }
                }

                if (_sourceError is not null)
                {
                    throw new IOException($"Lost the connection to the source: {_sourceError.Message}", _sourceError);
                }
            }

            _stateChanged.Wait();
        }
    }

    public void Dispose() => _file.Dispose();

    private int ReadSpooled(Span<byte> buffer)
    {
        var length = (int)Math.Min(buffer.Length, _writeOffset - _readOffset);
        var count = RandomAccess.Read(_file.SafeFileHandle, buffer[..length], _readOffset);
        _readOffset += count;

        // Rewinding whenever the reader catches up keeps the file from growing for as long as the import runs.
        if (_readOffset == _writeOffset)
        {
            _readOffset = 0;
            _writeOffset = 0;
        }

        return count;
    }

    private void Drain(Stream source)
    {
        var buffer = new byte[BufferBytes];
        try
        {
            while (true)
            {
                var count = source.ReadAtLeast(buffer, 1);
                lock (_lock)
                {
                    RandomAccess.Write(_file.SafeFileHandle, buffer.AsSpan(0, count), _writeOffset);
                    _writeOffset += count;
                }

                _stateChanged.Release();
            }
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            lock (_lock)
            {
                _sourceError = e;
            }

            _stateChanged.Release();
        }
    }
}
