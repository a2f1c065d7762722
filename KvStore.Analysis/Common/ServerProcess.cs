using System.ComponentModel;
using System.Text.RegularExpressions;

namespace KvStore.Analysis.Common;

/// <summary>A server that runs as long as this process does, and no longer.</summary>
internal sealed class ServerProcess : IDisposable
{
    private const int LinesShown = 5;

    // The shell becomes the server. What it leaves behind reads a pipe from this process, which closes when this
    // process is gone, killed or not.
    private const string EndingWithThisProcess =
        """exec 3<&0 </dev/null >"$0" 2>&1; (read -r _ <&3; kill -9 $$) & exec "$@" 3<&-""";

    private readonly Process _process;
    private readonly string _log;

    /// <param name="folder">Its working folder, where its output goes too.</param>
    public ServerProcess(string folder, string[] command, params IEnumerable<(string Name, string Value)> variables)
    {
        _log = Path.Combine(Directory.CreateDirectory(folder).FullName, "output.log");
        File.WriteAllText(_log, "");
        var start = OperatingSystem.IsWindows()
            ? new ProcessStartInfo(command[0], command[1..])
            : new ProcessStartInfo("sh", ["-c", EndingWithThisProcess, _log, .. command]);
        start.RedirectStandardInput = true;
        start.WorkingDirectory = folder;
        foreach (var (name, value) in variables)
        {
            start.Environment[name] = value;
        }

        _process = Process.Start(start)!;
    }

    /// <summary>A program's name and version, as it says them; null when it is not on the PATH.</summary>
    public static string? Identify(string program)
    {
        try
        {
            using var process =
                Process.Start(new ProcessStartInfo(program, "--version") { RedirectStandardOutput = true })!;
            var says = process.StandardOutput.ReadToEnd(); // "Redis server v=7.0.15 sha=…", "etcd Version: 3.4.16…"
            return Regex.Replace(says, @"^(\w+)\D+([\d.]+).*", "$1 $2", RegexOptions.Singleline);
        }
        catch (Win32Exception)
        {
            return null;
        }
    }

    /// <summary>The CPU time that it has used, in microseconds.</summary>
    public double CpuUs
    {
        get
        {
            _process.Refresh();
            return _process.TotalProcessorTime.TotalMicroseconds;
        }
    }

    /// <summary>Throws when it has ended, with what it said last.</summary>
    public void ThrowIfEnded()
    {
        if (_process.HasExited)
        {
            throw new AnalysisException(
                $"A server ended: {string.Join(' ', File.ReadLines(_log).TakeLast(LinesShown))}");
        }
    }

    /// <summary>Ends it. Its data are not needed any more, so it is not asked.</summary>
    public void Dispose()
    {
        _process.Kill();
        _process.WaitForExit();
        _process.Dispose();
    }
}
