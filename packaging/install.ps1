<#
.SYNOPSIS
Installs rmq-lite for Windows from its archive after verifying the archive's checksum.
.PARAMETER From
The directory or URL that has SHA256SUMS and the archive. Default: this script's directory, or its release.
.PARAMETER Destination
The directory for rmq-lite.exe. Default: %LOCALAPPDATA%\Programs\rmq-lite.
.PARAMETER NoModifyPath
Do not add the destination to the user's PATH.
#>
[CmdletBinding()]
param([string]$From, [string]$Destination, [switch]$NoModifyPath)

# A scope of its own keeps these settings out of a session that pipes the script to Invoke-Expression.
& {
    $ErrorActionPreference = 'Stop'
    $ProgressPreference = 'SilentlyContinue'

    # dist.sh sets this in the copy that is attached to a release.
    $releaseUrl = ''
    $name = 'rmq-lite-x86_64-pc-windows-gnu'
    $archive = "$name.zip"

    function Copy-ReleaseFile([string]$Source, [string]$File, [string]$Directory) {
        try {
            if ($Source -match '^https?://') {
                $client = New-Object Net.WebClient
                try { $client.DownloadFile("$($Source.TrimEnd('/'))/$File", (Join-Path $Directory $File)) }
                finally { $client.Dispose() }
            } else {
                Copy-Item -LiteralPath (Join-Path $Source $File) -Destination $Directory
            }
        } catch {
            throw "Cannot get '$File' from '$Source': $($_.Exception.Message)"
        }
    }

    function Add-UserPath([string]$Directory) {
        # The registry keeps entries such as %USERPROFILE%\bin unexpanded; [Environment] would expand them for good.
        $key = [Microsoft.Win32.Registry]::CurrentUser.CreateSubKey('Environment')
        try {
            $entries = @($key.GetValue('Path', '', 'DoNotExpandEnvironmentNames') -split ';' | Where-Object { $_ })
            $expanded = @($entries | ForEach-Object { [Environment]::ExpandEnvironmentVariables($_).TrimEnd('\', '/') })
            if ($expanded -contains $Directory.TrimEnd('\', '/')) { return }
            $key.SetValue('Path', (($entries + $Directory) -join ';'), 'ExpandString')
        } finally {
            $key.Close()
        }
        # Any change through [Environment] makes Explorer reload the variables for new terminals.
        [Environment]::SetEnvironmentVariable('RMQ_LITE_INSTALLING', '1', 'User')
        [Environment]::SetEnvironmentVariable('RMQ_LITE_INSTALLING', [NullString]::Value, 'User')
        $env:Path = "$env:Path;$Directory"
        Write-Output "Added $Directory to PATH; terminals that are already open need a restart."
    }

    if (-not $From -and $PSScriptRoot -and (Test-Path -LiteralPath (Join-Path $PSScriptRoot 'SHA256SUMS'))) {
        # Another project's SHA256SUMS in a download directory must not hide this script's release.
        $listed = @(Get-Content -LiteralPath (Join-Path $PSScriptRoot 'SHA256SUMS')) -cmatch '[ *]rmq-lite-'
        if ($listed -or -not $releaseUrl) { $From = $PSScriptRoot }
    }
    if (-not $From) { $From = $releaseUrl }
    if (-not $From) { throw 'SHA256SUMS not found next to this script; pass a directory or URL with -From.' }
    if (-not $Destination) {
        if (-not $env:LOCALAPPDATA) { throw 'LOCALAPPDATA is not set; pass a directory with -Destination.' }
        $Destination = Join-Path (Join-Path $env:LOCALAPPDATA 'Programs') 'rmq-lite'
    }
    $Destination = $ExecutionContext.SessionState.Path.GetUnresolvedProviderPathFromPSPath($Destination)
    $executable = [IO.Path]::Combine($Destination, 'rmq-lite.exe')
    if ([IO.Directory]::Exists($executable)) { throw "'$executable' is a directory; remove it, or choose another -Destination." }

    $work = [IO.Directory]::CreateDirectory((Join-Path ([IO.Path]::GetTempPath()) ([Guid]::NewGuid()))).FullName
    try {
        Copy-ReleaseFile $From 'SHA256SUMS' $work
        $expected = Get-Content -LiteralPath (Join-Path $work 'SHA256SUMS') |
            ForEach-Object { $sum, $file = -split $_; if ($file -cin $archive, "*$archive") { $sum } } |
            Select-Object -First 1
        if (-not $expected) { throw "SHA256SUMS of '$From' does not list $archive." }
        Copy-ReleaseFile $From $archive $work
        $actual = (Get-FileHash -Algorithm SHA256 -LiteralPath (Join-Path $work $archive)).Hash.ToLowerInvariant()
        if ($actual -ne $expected) {
            throw "Wrong checksum for $archive from '$From': expected $expected, got $actual. Nothing was installed."
        }

        Add-Type -AssemblyName System.IO.Compression.FileSystem
        [IO.Compression.ZipFile]::ExtractToDirectory((Join-Path $work $archive), $work)
        $unpacked = Join-Path $work $name
        $null = [IO.Directory]::CreateDirectory($Destination)
        # The executable goes first: Windows refuses to replace it while it runs, and then nothing has changed.
        # Completions keep their folder, because PowerShell would run a rmq-lite.ps1 on PATH instead of the executable.
        foreach ($file in 'rmq-lite.exe', 'LICENSE', 'NOTICE', 'THIRD-PARTY-LICENSES.txt', 'completions/rmq-lite.ps1') {
            $path = [IO.Path]::Combine($Destination, $file)
            $null = [IO.Directory]::CreateDirectory([IO.Path]::GetDirectoryName($path))
            try { [IO.File]::Copy((Join-Path $unpacked $file), $path, $true) }
            catch { throw "Cannot write '$path'; if rmq-lite is running, stop it first. $($_.Exception.Message)" }
        }
    } finally {
        Remove-Item -LiteralPath $work -Recurse -Force
    }

    Write-Output "Installed $executable"
    if (-not $NoModifyPath -and [Environment]::OSVersion.Platform -eq 'Win32NT') { Add-UserPath $Destination }
}
