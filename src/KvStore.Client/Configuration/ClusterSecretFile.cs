using System.ComponentModel;
using System.Runtime.InteropServices;
using System.Security.Cryptography;

namespace KvStore.Client;

/// <summary>
/// The file through which a cluster's processes share a generated secret when <c>CLUSTER_SECRET</c> is not set.
/// </summary>
public static partial class ClusterSecretFile
{
    private const int SecretLength = 64;

    /// <summary>
    /// Reads the secret, first generating it if the file does not exist. Concurrent callers, including those in other
    /// processes, all get the same secret and never see a partly written file.
    /// </summary>
    /// <param name="path">The file, in a directory that all of the cluster's processes can access.</param>
    /// <exception cref="IOException">The file cannot be created or read.</exception>
    /// <exception cref="UnauthorizedAccessException">This user has no permission to create or read it.</exception>
    /// <exception cref="InvalidDataException">The file is empty.</exception>
    public static string ReadOrCreate(string path)
    {
        if (!File.Exists(path))
        {
            CreateIfAbsent(path);
        }

        // On Windows, the file has its name before the rename has closed it, and a reader must share it until then.
        using var reader = new StreamReader(
            new FileStream(path, FileMode.Open, FileAccess.Read, FileShare.ReadWrite | FileShare.Delete));
        var secret = reader.ReadToEnd().Trim();
        return secret.Length > 0 ? secret : throw new InvalidDataException("The file is empty.");
    }

    // Writes a temporary file and publishes it with an atomic operation that fails if the target exists.
    private static void CreateIfAbsent(string path)
    {
        var temporaryPath = $"{path}.{Guid.NewGuid():N}";
        try
        {
            WriteDurably(temporaryPath, RandomNumberGenerator.GetHexString(SecretLength, lowercase: true));

            // On Unix, File.Move checks for the target and then renames, so it could replace a file created in between.
            if (OperatingSystem.IsWindows())
            {
                File.Move(temporaryPath, path, overwrite: false);
            }
            else if (Link(temporaryPath, path) != 0)
            {
                throw new IOException(new Win32Exception(Marshal.GetLastPInvokeError()).Message);
            }
        }
        catch (IOException) when (File.Exists(path))
        {
            // Another process won the race, and its secret is used.
        }
        finally
        {
            File.Delete(temporaryPath);
        }
    }

    // The secret is fsynced before it is published. If a crash lost it, restarted nodes would generate another secret
    // and could no longer authenticate with the nodes that kept running.
    private static void WriteDurably(string path, string secret)
    {
        var options = new FileStreamOptions { Mode = FileMode.CreateNew, Access = FileAccess.Write };
        if (!OperatingSystem.IsWindows())
        {
            options.UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite;
        }

        using var file = new FileStream(path, options);
        file.Write(Encoding.ASCII.GetBytes(secret));
        file.Flush(flushToDisk: true);
    }

    [LibraryImport("libc", EntryPoint = "link", StringMarshalling = StringMarshalling.Utf8, SetLastError = true)]
    private static partial int Link(string existingPath, string newPath);
}
