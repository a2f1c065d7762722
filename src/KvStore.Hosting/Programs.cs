using System.Reflection;
using System.Runtime.InteropServices;
using Aspire.Hosting;

namespace KvStore.Hosting;

/// <summary>Locates the binaries of the node and the cluster page.</summary>
internal static class Programs
{
    /// <summary>The directory with the binaries for this platform.</summary>
    /// <exception cref="DistributedApplicationException">There is no such directory.</exception>
    public static string Directory => field ??= FindDirectory();

    private static string FindDirectory()
    {
        // KvStore.Hosting.targets records the directory in the assembly metadata of a C# AppHost at build time.
        var directory = AppDomain.CurrentDomain.GetAssemblies()
            .SelectMany(assembly => assembly.GetCustomAttributes<AssemblyMetadataAttribute>())
            .FirstOrDefault(metadata => metadata.Key == "KvStorePrograms")?.Value ?? GetPackageDirectory();
        return System.IO.Directory.Exists(directory)
            ? directory
            : throw new DistributedApplicationException(
                $"KvStore.Hosting has no binaries for this platform: the directory '{directory}' does not exist.");
    }

    // An AppHost in another language is not built with MSBuild, and loads this assembly from the package's lib folder.
    private static string GetPackageDirectory()
    {
        var system = OperatingSystem.IsWindows() ? "win" : OperatingSystem.IsMacOS() ? "osx" : "linux";
        var runtime = $"{system}-{RuntimeInformation.OSArchitecture.ToString().ToLowerInvariant()}";
        var assemblyDirectory = Path.GetDirectoryName(typeof(Programs).Assembly.Location)!;
        return Path.GetFullPath(Path.Combine(assemblyDirectory, "..", "..", "tools", runtime));
    }
}
