using System.IO.Compression;

namespace KvStore.Cli.Infrastructure;

/// <summary>Opens the files that the operator names. They may be pipes, or compressed with gzip or Zstandard.</summary>
internal static class InputFile
{
    /// <summary>The path that stands for standard input.</summary>
    public const string StandardInput = "-";

    private const int BufferBytes = 1 << 20;

    public static bool Exists(string path) => path == StandardInput || File.Exists(path);

    /// <summary>Returns the bytes as they are, in a stream that may not be seekable.</summary>
    public static Stream OpenRaw(string path, CliContext context) =>
        path == StandardInput ? context.OpenInput() : File.OpenRead(path);

    /// <summary>Returns the content as a file that can be read more than once, if need be as a temporary one.</summary>
    /// <exception cref="IOException">The file is unreadable.</exception>
    /// <exception cref="CliException">Its compressed data is damaged, or there is no space for the copy.</exception>
    public static FileStream Open(string path, CliContext context)
    {
        var input = OpenRaw(path, context);
        var file = input is FileStream { CanSeek: true } seekable ? seekable : Copy(input, context);
        Span<byte> magic = stackalloc byte[4];
        RandomAccess.Read(file.SafeFileHandle, magic, fileOffset: 0);
        return magic switch
        {
            [0x1F, 0x8B, ..] => Copy(new GZipStream(file, CompressionMode.Decompress), context),
            [0x28, 0xB5, 0x2F, 0xFD] => Copy(new ZstandardStream(file, CompressionMode.Decompress), context),
            _ => file,
        };
    }

    // Disposes the input.
    private static FileStream Copy(Stream input, CliContext context)
    {
        using var owned = input;
        var directory = context.GetTemporaryDirectory();
        var copy = TemporaryFile.Create(directory);
        try
        {
            var buffer = new byte[BufferBytes];
            while (input.ReadAtLeast(buffer, BufferBytes, throwOnEndOfStream: false) is > 0 and var count)
            {
                if (copy.Position > 0)
                {
                    FreeSpace.ThrowIfLow(context, directory, "the input", "Pass the path of an uncompressed file.");
                }

                copy.Write(buffer, 0, count);
            }

            copy.Position = 0;
            return copy;
        }
        catch (Exception e)
        {
            copy.Dispose();
            if (e is InvalidDataException)
            {
                throw new CliException($"The compressed file is damaged. Use another copy. {e.Message}", e);
            }

            throw;
        }
    }
}
