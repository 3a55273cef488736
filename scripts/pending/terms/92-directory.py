"""vocabulary: rename folder to directory"""
sub(r"let folder = fs::metadata|folder(?=\.[ug]id)", lambda m: m[0].replace("folder", "parent"), only="refused_pin.rs")
sub(r"\bfolder\b", "documents", only="replay/listing.rs", where="code")
sub(r"\bdirectory\b", "data", only="admin/backup.rs", where="code")
sub(r"\bdirectory\b", "home", only="visit/custodians.rs", where="code")
sub(r"`directory`", "`home`", only="visit/custodians.rs")
sub(r"\bfolder\b(?!\(|\};)", "home", only="jobs/signers.rs|attack/src/machine.rs", where="code")
sub(r"\bFolder\b", "ScratchDirectory", only="^sandbox/", where="code")
term('folders', 'directories'); term('folder', 'directory'); term('subfolder', 'subdirectory'); term('subfolders', 'subdirectories')
