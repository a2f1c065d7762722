using System.IO.Pipelines;

namespace KvStore.Node.Peers;

/// <summary>Adapts a stream to <see cref="IDuplexPipe"/>. The caller remains responsible for disposing it.</summary>
internal sealed class StreamPipe(Stream stream) : IDuplexPipe
{
    private const int BufferBytes = 64 << 10;

    public PipeReader Input { get; } =
        PipeReader.Create(stream, new StreamPipeReaderOptions(bufferSize: BufferBytes, leaveOpen: true));

    public PipeWriter Output { get; } = PipeWriter.Create(stream, new StreamPipeWriterOptions(leaveOpen: true));
}
