using System.Security.Cryptography;

namespace KvStore.Client;

/// <summary>
/// The file through which a cluster's processes share a generated secret when <c>CLUSTER_SECRET</c> is not set.
/// </summary>
public static class ClusterSecretFile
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

    // If a crash lost the secret, restarted nodes would generate another, which those that kept running would refuse.
    private static void CreateIfAbsent(string path)
    {
        using var file = new DurableFile(path, $"{path}.{Guid.NewGuid():N}");
        file.Stream.Write(Encoding.ASCII.GetBytes(RandomNumberGenerator.GetHexString(SecretLength, lowercase: true)));
        try
        {
            file.Publish(overwrite: false);
        }
        catch (IOException) when (!file.IsPublished && File.Exists(path))
        {
            // Another process won the race, and its secret is used.
        }
    }
}
