namespace KvStore.Cli.Import;

/// <summary>
/// Takes from another stream whatever comes, at once, and keeps on disk what nobody has read yet. So a server that
/// sends its data need not wait until a cluster has written them: it would give up, or run out of memory.
/// </summary>
internal sealed class SpoolStream : Stream
{
    private const int ChunkBytes = 256 << 10;

    private readonly Lock _lock = new();
    private readonly SemaphoreSlim _more = new(0);
    private readonly FileStream _file = new(
        Path.Combine(Path.GetTempPath(), Path.GetRandomFileName()),
        FileMode.CreateNew,
        FileAccess.ReadWrite,
        FileShare.None,
        bufferSize: 1,
        FileOptions.DeleteOnClose);

    private long _read;
    private long _written;
    private Exception? _end;

    public SpoolStream(Stream source) => _ = Task.Factory.StartNew(() => Fill(source), TaskCreationOptions.LongRunning);

    public override bool CanRead => true;

    public override bool CanSeek => false;

    public override bool CanWrite => false;

    public override long Length => throw new NotSupportedException();

    public override long Position
    {
        get => throw new NotSupportedException();
        set => throw new NotSupportedException();
    }

    public override int Read(byte[] buffer, int offset, int count) => Read(buffer.AsSpan(offset, count));

    public override int Read(Span<byte> buffer)
    {
        while (true)
        {
            lock (_lock)
            {
                if (_read < _written)
                {
                    var count = RandomAccess.Read(
                        _file.SafeFileHandle, buffer[..(int)Math.Min(buffer.Length, _written - _read)], _read);
                    _read += count;
                    // What comes next takes the same place.
                    (_read, _written) = _read == _written ? (0, 0) : (_read, _written);
                    return count;
                }

                if (_end is not null)
                {
                    throw new IOException($"The source has ended the connection: {_end.Message}", _end);
                }
            }

            _more.Wait();
        }
    }

    public override void Flush()
    {
    }

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    public override void Write(byte[] buffer, int offset, int count) => throw new NotSupportedException();

    protected override void Dispose(bool disposing)
    {
        _file.Dispose();
        base.Dispose(disposing);
    }

    private void Fill(Stream source)
    {
        var buffer = new byte[ChunkBytes];
        try
        {
            while (true)
            {
                var count = source.ReadAtLeast(buffer, 1);
                lock (_lock)
                {
                    RandomAccess.Write(_file.SafeFileHandle, buffer.AsSpan(0, count), _written);
                    _written += count;
                }

                _more.Release();
            }
        }
        catch (Exception e) when (e is IOException or ObjectDisposedException)
        {
            lock (_lock)
            {
                _end = e;
            }

            _more.Release();
        }
    }
}
